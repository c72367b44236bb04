"""The arm64 program, under qemu-user, opens what earlier releases wrote on amd64, and its encoders give the same bytes."""

import subprocess
import unittest

from emulation import ARM64, TwoArchitectures, emulate, needs_arm64
from harness import ROOT, Node
from other_programs import run_scenarios
from released_files import RELEASES, STORES, ReleasedFiles

# The scenarios that open each directory of RELEASES.
SCENARIOS = {
    "0.4.0-fleet": ["test_released_fleet.From040"],
    "0.5.0-fleet": ["test_released_fleet.From050"],
    "0.6.0": ["test_released_fleet.ClusterFrom060"],
    "0.6.0-fleet": ["test_released_fleet.From060"],
    "0.7.0": ["test_released_fleet.ClusterFrom070", "test_upstream_incidents.Imports.test_the_stored_mark_of_an_import_is_read"],
    "0.7.0-fleet": ["test_released_fleet.From070"],
    "508b56a8": ["test_released_machines.Kubernetes", "test_released_machines.Node"],
    "862ec42a": ["test_released_state.Cluster", "test_released_state.OneNode", "test_released_state.Bucket"],
    "base-offer": ["test_delta_bases.Pulls.test_the_offer_of_a_release_is_understood"],
    "bucket": ["test_bucket.OneNode.test_the_first_layout_opens"],
    "bucket-owners": ["test_bucket_owners.Owners.test_the_first_layout_with_owners_opens"],
    "client-enrollment": ["test_client_nodes.StoredEnrollment.test_the_released_format_opens_and_survives_damage"],
    "client-link": ["test_client_node_link.Released"],
    "client-lists": ["test_client_fleet.StoredLists"],
    "client-names": ["test_site_names.Names.test_released_names_and_certificates_apply"],
    "client-proxy": ["test_client_proxy.Docker.test_the_first_format_of_the_settings_is_read"],
    "client-script-2": ["test_attested_images.Site.test_the_stored_version_of_a_script_is_read"],
    "client-trust": ["test_client_authority.Released"],
    "completion-queue": ["test_completion.Restarts.test_the_first_format_is_read_and_a_damaged_file_is_ignored"],
    "containerd-hosts": ["test_containerd_hosts.Files.test_released_blocks_are_removed"],
    "containerd-report": ["test_containerd_sidecar.Sidecar.test_reports_of_other_releases_are_shown"],
    "credential-hashes": ["test_pull_secrets.SavedCredentials.test_old_hashes_of_a_release_last_only_for_kept_images"],
    "docker-proxy": ["test_tunnel_fallback.OwnMachine"],
    "fleet-replicas": [
        "test_head_office.Restored.test_the_released_backup_is_restored",
        "test_head_office.Restored.test_the_released_setup_file_is_restored_with_the_identity",
    ],
    "former-images": ["test_site_wait.Refusals.test_reads_the_released_record_of_former_images"],
    "head-office": ["test_copies.HeadOffice.test_the_released_backup_is_restored", "test_copies.Log.test_the_released_position_is_read"],
    "head-office-chart": [
        "test_chart_office.Sites.test_the_saved_state_revokes_the_token_of_an_earlier_secret",
        "test_chart_office.Keys.test_a_new_volume_gets_the_keys_of_a_saved_secret",
    ],
    "head-office-nodes": ["test_second_node.SecondNode.test_the_stored_tokens_open"],
    "head-office-tokens": ["test_node_tokens.Tokens.test_the_stored_formats_open"],
    "holds": ["test_protection.Pins.test_the_released_name_sets_and_owners_are_read"],
    "hosted-log": ["test_hosted_upgrade.ReleasedLog", "test_backup.OneNode.test_a_released_backup_is_restored"],
    "identity-copy": ["test_identity_recovery.DamagedFiles.test_the_released_copies_open"],
    "key-rotation": ["test_key_rotation.Rotation.test_the_released_formats_open"],
    "kubernetes-secret": ["test_pod_cluster.PodCluster.test_a_new_pod_joins_with_a_released_secret"],
    "last-good-release": ["test_last_good_release.Released"],
    "last-good-configuration": ["test_pod_takeover.Takeover.test_a_released_copy_of_the_configuration_is_used"],
    "layer-delta": ["test_layer_deltas.ReleasedBundle"],
    "link-bytes": ["test_wan_usage.StoredReports.test_a_report_has_the_traffic_and_its_period"],
    "login": ["test_identity_login.Revocation.test_the_first_formats_open"],
    "login-2": ["test_identity_uncertain.Sessions.test_the_second_formats_open"],
    "login-proofs": ["test_containerd_logins.Files.test_proofs_are_private_limited_to_their_registry_and_removed"],
    "module-fallback": ["test_private_modules.PrintedSettings.test_the_first_format_of_unpublished_patterns_is_read"],
    "member-histories": ["test_discovery.Departed.test_the_stored_histories_apply"],
    "machine-route": ["test_machine_route.OwnMachine.test_the_released_formats_open"],
    "member-trust": ["test_client_trust_formats.Stored.test_the_ledger_connects_a_client_node_to_a_member_that_it_has_never_met"],
    "name-records": ["test_mutable_names.Tags.test_the_released_record_is_read"],
    "other-zone-bytes": ["test_wan_usage.StoredReports.test_a_report_has_the_content_for_other_zones"],
    "partial-offer": ["test_partials.Offers.test_the_stored_offer_is_served"],
    "platform-claims": ["test_guests.Platforms.test_the_stored_claims_apply"],
    "platforms": ["test_stock.Stocking.test_the_released_formats_open"],
    "protections": ["test_protection.Pins.test_the_released_records_are_read"],
    "pull-causes": ["test_client_problems.Reports.test_the_stored_codes_apply", "test_client_problems.StoredReport"],
    "recovery": ["test_recovery.Decisions.test_the_released_formats_open"],
    "registry-authority": ["test_registry_tunnel.Protocol.test_a_stored_ca_is_kept"],
    "registry-hosts": ["test_image_names.Requests.test_stored_names_of_an_earlier_release_apply"],
    "removed-nodes": ["test_removed_nodes.OneNode.test_the_stored_format_opens"],
    "reported-problems": ["test_site_problems.Lists.test_the_stored_reports_open"],
    "rollout": ["test_rollouts.Offline.test_the_released_formats_open"],
    "rollout-history and rollout-withdrawn": ["test_revisions.History.test_stored_formats_open"],
    "run-retry": ["test_run_rules.Rules.test_the_stored_formats_open"],
    "runners": ["test_release_runner.Runner.test_the_released_formats_open"],
    "saved-proxy": ["test_repeated_enrollment.Repetition.test_a_released_enrollment_has_its_proxy"],
    "shared-logins": ["test_zone_private.Logins.test_the_first_format_with_rejections_opens"],
    "signed-directory": ["test_package_signing.Offline.test_the_stored_directory_is_published"],
    "signed-package": ["test_upgrade_rollout.Signatures.test_a_released_signature_covers_the_version_the_architecture_and_the_layer"],
    "site-authority": [
        "test_site_authority.Nodes.test_a_released_enrollment_serves_its_certificate",
        "test_site_authority.HeadOffice.test_the_released_inventory_yields_the_same_ca",
    ],
    "site-config": ["test_site_config.Checks.test_the_stored_format_opens"],
    "site-enrollment": ["test_site_join.Join.test_a_released_enrollment_yields_the_same_keys"],
    "site-inventory": ["test_site_inventory.Storage.test_the_fixture_merges_to_the_same_state_in_either_order"],
    "site-receipt": ["test_receipts.Released"],
    "site-reports": ["test_site_reports.ConfiguredByHand.test_a_stored_table_keeps_its_clones"],
    "site-rollback": ["test_site_agreement.Released"],
    "site-scopes": ["test_site_scope.HeadOffice.test_the_fixture_keeps_its_scopes_after_a_change_by_release_0_4_0"],
    "store-owner": ["test_withheld_content.ClientNodes.test_the_released_record_is_read_and_a_damaged_one_opens_nothing"],
    "store-profiles": ["test_survival.Figure.test_the_stored_history_makes_a_node_the_place_for_copies"],
    "tls-grants": ["test_tls_grants.Grants.test_the_released_format_opens"],
    "vulnerabilities": ["test_vulnerabilities.Released"],
    "whole-layers": ["test_full_disks.Reasons.test_the_released_formats_open"],
    "zone-trust": ["test_cluster_trust.Invitations.test_other_changes_of_a_certificate_keep_the_trust"],
}
# The fixtures that the class Fixtures opens itself, because only Swift tests do so on amd64.
OPENED_HERE = {*STORES, "distributed-settings", "inventory-fields", "layer-delta-2", "site-clients"}
# The fixtures that test_arm64_machine.py opens.
OPENED_ON_MACHINE = {"machine-clients", "outage-hosts"}
# Messages of a past conversation, which no running node accepts, and files that only shell scripts read.
NOT_OPENED = {"delta-no-memory", "delta-status", "diagnostics", "long-poll", "module-batch", "pack", "zip-delta"}
NOT_OPENED |= {"chunk-exchange", "client-records", "client-refresh", "copy-offers", "datagram-batch", "eviction", "package-upgrade"}
NOT_OPENED |= {"client-refresh-offline", "holdings"}
NOT_OPENED |= {"chunk-messages", "delay-probe", "restart-status", "sealed-request", "zone-claims"}


class Coverage(unittest.TestCase):
    def test_every_fixture_is_listed_for_arm64(self) -> None:
        listed = {name for names in SCENARIOS for name in names.split(" and ")} | OPENED_HERE | OPENED_ON_MACHINE | NOT_OPENED
        self.assertEqual({path.name for path in RELEASES.iterdir() if path.is_dir()}, listed)


@needs_arm64
class FixtureScenarios(unittest.TestCase):
    """Has one test for each entry of SCENARIOS, in which every node and command is the arm64 program."""


for fixture, scenarios in SCENARIOS.items():
    method = "test_" + "".join(letter if letter.isalnum() else "_" for letter in fixture)
    setattr(FixtureScenarios, method, lambda self, names=scenarios: run_scenarios(self, emulate(self), names))


@needs_arm64
class Fixtures(ReleasedFiles, TwoArchitectures):
    def other_node(self, configuration: str | None = None) -> Node:
        self.programs = [self.arm64]
        return self.node(configuration)


@needs_arm64
class Encoders(unittest.TestCase):
    def test_the_deflate_streams_have_the_recorded_digests(self) -> None:
        program = ARM64.with_name("EncoderDigests")
        if not program.exists():
            self.skipTest(f"needs {program}; make arm64")
        files = sorted((ROOT / "Tests/Data/deflate").glob("*.txt"))
        self.assertTrue(files)
        for file in files:
            with self.subTest(file.name):
                output = subprocess.check_output([emulate(self, program), file], text=True)
                self.assertEqual(output.splitlines(), file.read_text().splitlines())
