import json, re, time, sys
from harness import basic, PROGRAM, ROOT, wait_until
from layer_updates import APP
from rollouts import RolloutScenario, fleet, site_of
from sites import SiteScenario
from upstreams import Image
from test_request_limits import draft, ROLLOUT
from test_unknown_nodes import SimulatedSite, advice, names, candidates
OLD = "/tmp/team/edgenode-0.4.0"
def note(*w): print(*w, file=open("/tmp/fleet-adhoc.txt", "a"))

class Adhoc(SiteScenario, RolloutScenario):
    programs = []
    def node(self, configuration=None):
        node = super().node()
        if self.programs: node.program = self.programs.pop(0)
        if configuration is not None:
            node.configure(configuration); node.start()
        return node

    def test_extremes(self):
        hq = self.head_office()
        admin = basic("any", re.search(r"admin token +(\S+)", hq.setup_output)[1])
        hq.push("site/app", "1", Image("a"), hq.ci)
        rule = '[[policy]]\ncontent = "%s"\naction = "deny"\n'
        big = 2**63 - 1
        for what, login, body in [
            ("regex", admin, draft(settings=rule % ("oci/re:" + "(" * 250 + "a" + ")" * 250))),
            ("regex2", admin, draft(settings=rule % ("oci/re:" + "(" * 500))),
            ("regex3", admin, draft(settings=rule % ("oci/re:" + "[" * 250 + "a" + "]" * 250))),
            ("regex4", admin, draft(settings=rule % ("oci/re:" + "(" * 60 + "a" + ")*" * 60))),
            ("keys", admin, draft(settings="".join(f"k{n} = 1\n" for n in range(9999)))),
            ("seconds", hq.ci, draft(canary_seconds=big, canaries=["shop-a"])),
            ("neg", hq.ci, draft(canary_seconds=-big - 1, canaries=["shop-b"])),
            ("targets", hq.ci, draft(targets=[f"s{n}" + "a" * 240 for n in range(256)])),
            ("terms", hq.ci, draft(targets=[",".join(["*"] * 120) + f",s{n}" for n in range(128)] + [f"t{n}" for n in range(128)])),
            ("million", hq.ci, draft(images=[{"name": "a"}] * 500000)),
            ("selector", hq.ci, draft(images=[{"name": "site/app:" + "*," * 4000 + "*"}] * 1000)),
        ]:
            t = time.time(); r = hq.ask("POST", ROLLOUT, login, body)
            note(what, r.status, round(time.time() - t, 2), len(r.body), r.body[:130])

    def test_upgrade(self):
        self.source = self.registry(Image("1"), Image("2"))
        self.programs = [OLD] * 3
        hq = self.head_office(self.upstream(self.source))
        a = self.enrolled_shop("shop-a"); self.shop("shop-hand")
        self.create(); hq.command("rollout", "wait", "till", "--timeout", "60s")
        wait_until(lambda: len(names(hq)) == 2, "two")
        hq.process.terminate(); hq.process.wait(60); hq.program = PROGRAM; hq.start()
        self.create(source=f"{APP}:v2")
        note(hq.command("rollout", "wait", "till", "--timeout", "60s").stdout)
        self.expect(a.ask("GET", SimulatedSite("guest").report()), 200)
        wait_until(lambda: candidates(hq) == ["guest"], "candidate")
        note(hq.command("fleet").stdout, advice(hq))
        hq.program = OLD
        note(hq.command("fleet").stdout)
