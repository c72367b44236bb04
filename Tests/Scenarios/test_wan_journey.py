"""A site joins and gets releases over bad lines, through real proxies, and with release 0.4.0 at either end."""

import threading
import time
from contextlib import contextmanager

from harness import wait_until
from layer_updates import program
from requirements import PREVIOUS, needs_previous, needs_tools
from wan import LTE, SATELLITE, Shape, WanScenario
from wan_images import image_of, patched
from wan_proxies import HAProxy, Nginx, Tinyproxy

# Longer than a long poll, than the proxies' timeouts, and than the time after which a silent site is offline.
IDLE_SECONDS = 150
OFFLINE_SECONDS = 120
# For the commands that watch the head office, on a busy machine.
SLACK_SECONDS = 15

needs_proxies = needs_tools("proxies/.stamp")


class Journey(WanScenario):
    CONTENT = program(1_200_000)

    def release(self, site, number):
        """Rolls out a build that differs from every other in a few bytes. Returns the image and the bytes on the line."""
        image = image_of(number, patched(self.CONTENT, number))
        site.wan.office.publish(f"site/till:{number}", image)
        before = site.line.traffic()
        site.wan.office.roll_out("till", f"site/till:{number}")
        return image, (site.line.traffic() - before).total

    def update(self, site, number):
        image, used = self.release(site, number)
        self.assertLess(used, image.size / 4, site.node.log)
        return image

    def assert_serves_offline(self, site, number, image):
        site.line.change(is_up=False)
        self.assertTrue(site.node.serves(f"site/till:{number}", image), site.node.log)

    def assert_stays_online(self, site):
        end = time.monotonic() + IDLE_SECONDS
        while time.monotonic() < end:
            self.assertEqual(site.status()["state"], "ok", site.node.log)
            time.sleep(3)

    def follow(self, site):
        self.release(site, 1)
        self.assert_stays_online(site)
        # After the idle time, the connection that carries the news is not the first one, or not in its first request.
        image = self.update(site, 2)
        self.assert_serves_offline(site, 2, image)
        wait_until(lambda: site.status()["state"] == "offline" or time.sleep(3), "the site is offline", OFFLINE_SECONDS + SLACK_SECONDS)
        site.line.change(is_up=True)
        self.assert_serves_offline(site, 3, self.update(site, 3))


class Short(Journey):
    @needs_proxies
    def test_a_site_is_updated_through_nginx(self):
        site = self.wan(proxy=Nginx()).site()
        self.release(site, 1)
        self.assert_serves_offline(site, 2, self.update(site, 2))


class Satellite(Journey):
    def test_journey(self):
        self.follow(self.wan().site(shape=SATELLITE))


class Mobile(Journey):
    @contextmanager
    def changing_addresses(self, site):
        stopped = threading.Event()

        def change():
            while not stopped.wait(45):
                site.change_address()

        thread = threading.Thread(target=change)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()

    def test_journey(self):
        site = self.wan().site(shape=LTE)
        with self.changing_addresses(site):
            self.follow(site)


@needs_proxies
class Proxies(Journey):
    def through(self, proxy):
        self.follow(self.wan(proxy=proxy).site(shape=Shape(rate=10e6, round_trip=0.05)))
        self.assertIn("100.64.1.1", proxy.log.read_text(), "the site has bypassed the proxy")

    def test_nginx(self):
        self.through(Nginx())

    def test_nginx_without_buffering(self):
        self.through(Nginx(buffers=False))

    def test_haproxy_in_http_mode(self):
        self.through(HAProxy("http"))

    def test_haproxy_in_tcp_mode(self):
        self.through(HAProxy("tcp"))

    def test_connect_proxy(self):
        self.through(Tinyproxy())


@needs_previous
class PreviousRelease(Journey):
    def test_at_the_site(self):
        self.follow(self.wan().site(program=PREVIOUS))

    def test_at_the_head_office(self):
        self.follow(self.wan(office_program=PREVIOUS).site())
