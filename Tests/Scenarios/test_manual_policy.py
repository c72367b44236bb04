"""The examples of docs/policy.md."""

import json

from chapters import ChapterScenario
from company_hosts import add_hosts
from harness import ROOT
from requirements import needs_tools
from signing import SigningRegistry
from upstreams import Image
from vulnerability_data import DatabaseServer, advisory, database

SIGNED, UNSIGNED = Image("signed"), Image("unsigned")
REGISTRY = "registry.corp.example"
SIGN = f"""
    chmod +x cosign && export COSIGN_PASSWORD= && cd app && ../cosign generate-key-pair && install -m 644 cosign.pub /etc/edgenode
    options='-y --key cosign.key --tlog-upload=false --use-signing-config=false'
    ../cosign sign $options {REGISTRY}/team/app@{SIGNED.digest}
    echo content >app.tar && ../cosign sign-blob $options --bundle app.sigstore.json app.tar"""


@needs_tools("checkers/bin/cosign3")
class Policy(ChapterScenario):
    def test_the_chapter(self):
        page, registry, questions = self.chapter("policy"), SigningRegistry(), []
        registry.add("team/app", "v1", SIGNED)
        registry.add("team/app", "v2", UNSIGNED)
        vulnerabilities = DatabaseServer(database(advisory(1, "example.com/base", "0", "1.3.0", summary="Panic on a long header")))

        def scanner(request):
            questions.append(json.loads(request.body))
            return 200, {}, b'{"allow": false, "reason": "CVE-2099-0001"}'

        add_hosts(self, self.internet, {REGISTRY: registry, "vuln.go.dev": vulnerabilities, "scanner.corp.example": scanner})
        edge = self.machine("edge")
        self.configure(edge, "registry", f'[[registry.upstream]]\nname = "{REGISTRY}"\n')
        edge.run("printf '[storage]\\ndriver = \"vfs\"\\nrunroot = \"/run/pods\"\\ngraphroot = \"/var/lib/pods\"\\n' >/etc/containers/storage.conf")
        edge.run("systemctl start edgenode && mkdir app && printf 'module app\\ngo 1.21\\n' >app/go.mod && edgenode client-config go >go.env")

        def shell(commands):
            """Most examples are denials, so only their output counts."""
            return edge.run(f". ./go.env && cd app\n{commands}", check=False)

        def apply(rules):
            self.configure(edge, "policy", rules)
            edge.run("edgenode reload")

        def enforced(rules):
            return rules.partition("report_only")[0]

        heading = "Block images and modules"
        apply(page.file(heading) + page.file(heading, 1))
        page.run_step(shell, heading)
        page.run(shell, "Stop the fallback")

        heading = "Require signed images"
        edge.put("cosign", (ROOT / ".cache/checkers/bin/cosign3").read_bytes())
        edge.run(SIGN)
        apply(page.file(heading))
        edge.run(f"curl -fsS http://127.0.0.1:4890/v2/{REGISTRY}/team/app/manifests/v2")
        page.eventually(shell, heading)
        apply(enforced(page.file(heading)))
        page.eventually(shell, heading, 1)
        page.run(shell, "Verify a signed file")

        apply(page.file("Scan for vulnerabilities"))
        shell("go get example.com/base@v1.2.0 && go list -m -versions example.com/base")
        page.eventually(shell, "Scan for vulnerabilities")
        apply(page.file("Deny vulnerable modules"))
        shell("go clean -modcache")
        page.run(shell, "Deny vulnerable modules")

        apply(enforced(page.file("Delay new versions")))
        page.run(shell, "Delay new versions")

        heading = "Let a webhook decide"
        apply(page.file(heading))
        page.eventually(shell, heading)
        self.assertIn(json.loads(page.file(heading, kind="json")), questions)
