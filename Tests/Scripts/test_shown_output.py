"""The comparison of a page's examples with real output."""

import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "Scenarios"))
from shown_output import DURATIONS_AND_RATES, TIMES_AND_IDENTIFIERS, missing_lines

IN_A_CHAPTER = f"{TIMES_AND_IDENTIFIERS}|{DURATIONS_AND_RATES}"


class Comparison(unittest.TestCase):
    def assert_accepts(self, shown, *outputs, varying=()):
        for output in outputs:
            self.assertEqual(missing_lines(shown, output, IN_A_CHAPTER, varying), [], output)

    def assert_rejects(self, shown, *outputs, varying=()):
        for output in outputs:
            self.assertEqual(missing_lines(shown, output, IN_A_CHAPTER, varying), [shown], output)

    def test_counts_are_equal(self):
        shown = "revision 2: 1 of 1 site complete"
        self.assert_accepts(shown, "till,  revision 2:\t1 of 1 site complete\n")
        self.assert_rejects(shown, "revision 1: 0 of 1 site complete", "revision 2: 0 of 1 site complete")
        self.assert_rejects("HTTP/1.1 200 OK", "HTTP/1.1 404 OK")

    def test_percentages_are_equal(self):
        shown = "100 % ... survive an outage"
        self.assert_accepts(shown, "copies  100 % of these images survive an outage")
        self.assert_rejects(shown, "0 % of these images survive an outage")
        self.assert_rejects("hit rate 75.0 %", "hit rate 75.1 %")

    def test_a_figure_does_not_match_a_part_of_another(self):
        self.assert_rejects("0 % survive", "100 % survive", "99.0 % survive")
        self.assert_rejects("revision 1", "revision 12", "revision 1.5")
        self.assert_rejects("... 0 failed", "8 files; 10 failed")
        self.assert_rejects("1 KiB", "91 KiB")

    def test_sizes_are_within_a_factor_of_two(self):
        shown = "4.77 KiB crossed the WAN"
        self.assert_accepts(shown, "2.4 KiB crossed the WAN", "9.5 KiB crossed the WAN", "5 kB crossed the WAN")
        self.assert_rejects(shown, "3.8 MiB crossed the WAN", "2.3 KiB crossed the WAN", "9.6 KiB crossed the WAN", "5 crossed the WAN")
        self.assert_accepts("freed 978 KiB", "freed 1.2 MiB")
        self.assert_accepts("freed 0 B", "freed 0 B")
        self.assert_rejects("freed 0 B", "freed 1 B")

    def test_each_size_is_compared_in_its_place(self):
        self.assert_rejects("544 B instead of 1.91 MiB", "1.91 MiB instead of 544 B")
        self.assert_accepts("shop ... 2 MiB in ...", "shop 1 KiB in\nshop 5 B out, 2.1 MiB in all")

    def test_metrics_and_docker_have_sizes_without_a_unit(self):
        self.assert_accepts("edgenode_store_bytes 20000000", "edgenode_store_bytes 20002302")
        self.assert_rejects("edgenode_store_bytes 20000000", "edgenode_store_bytes 90000000")
        self.assert_accepts("size: 527", "size: 528")

    def test_times_rates_and_identifiers_are_ignored(self):
        for shown, output in (
            ("ok 3s ago, UDP 2.7 ms, 120 minutes left", "ok 2m ago, UDP 40 ms, 119 minutes left"),
            ("at 2.5 MiB/s, limit 8 Mbit/s", "at 90 KiB/s, limit 1 Gbit/s"),
            ("1 2027-01-02T11:01:53Z 22:00-06:00", "1 2030-11-30T23:59:01.5Z 04:00-05:00"),
            ("edgenode 0.6.0 at 10.0.0.1:4891", "edgenode 0.7.0+12.abc at 192.168.1.20:4891"),
            ("layer f9587b0f7e4f of edgenode-ed25519:a-B_1", "layer 001122334455 of edgenode-ed25519:Zz9"),
        ):
            self.assert_accepts(shown, output)

    def test_a_tutorial_compares_addresses(self):
        self.assertEqual(missing_lines("edge1 10.0.0.1 3s", "edge1 10.0.0.1 9s"), [])
        self.assertEqual(missing_lines("edge1 10.0.0.1 3s", "edge1 10.0.0.2 3s"), ["edge1 10.0.0.1 3s"])

    def test_placeholders_match_any_text_within_a_line(self):
        self.assert_accepts("token CI_TOKEN ... end", "token edgenode_12 has 3 uses, end")
        self.assert_rejects("first ... second", "first\nsecond")

    def test_only_the_figures_of_a_varying_passage_are_ignored(self):
        shown, varying = "5 objects in 2 MiB, 0 corrupt", ["5 objects in 2 MiB"]
        self.assert_accepts(shown, "71 objects in 9 GiB, 0 corrupt", varying=varying)
        self.assert_rejects(shown, "5 objects in 2 MiB, 1 corrupt", "5 names in 2 MiB, 0 corrupt", varying=varying)
        with self.assertRaisesRegex(ValueError, "does not show"):
            missing_lines(shown, shown, varying=["6 objects"])
