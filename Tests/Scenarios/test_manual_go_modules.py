"""The examples of docs/go-modules.md and docs/hosting/reference/caching.md."""

import base64
import shutil
from pathlib import Path

from chapters import ChapterScenario
from company_hosts import add_hosts
from upstreams import ModuleProxy

LOGIN = "Basic " + base64.b64encode(b"edge:secret").decode()
PROGRAM = """
    mkdir app && cd app && printf 'module app\\ngo 1.21\\n' >go.mod
    printf 'package main\\nimport _ "example.com/kit/text/wrap"\\nfunc main() {}\\n' >main.go"""


class PrivateProxy(ModuleProxy):
    def answer(self, request):
        if not request.path.startswith("/git.corp.example/billing/@"):
            return 404, {"Content-Type": "text/plain"}, b"not found"
        return super().answer(request) if request.headers.get("Authorization") == LOGIN else (401, {}, b"")


def create_repository(machine, folder, name, version, owner):
    machine.run(f"""
        mkdir -p {folder} && cd {folder} && git init -q
        echo 'module corp.example/{name}' >go.mod && echo 'package {name}' >{name}.go
        git add . && git -c user.name=CI -c user.email=ci@corp.example commit -qm Begin && git tag {version} && chown -R {owner} .""")


class GoModules(ChapterScenario):
    def test_the_chapter(self):
        page = self.chapter("go-modules")
        add_hosts(self, self.internet, {"goproxy.corp.example": PrivateProxy()})
        edge = self.machine("edge")
        edge.put("git", Path(shutil.which("git")).read_bytes())
        edge.run(f"install git /usr/bin && ln -s git /usr/bin/git-upload-pack && systemctl start edgenode\n{PROGRAM}")

        def shell(commands):
            return edge.run(f'cd app && eval "$(edgenode client-config go)"\n{commands}')

        page.run_step(shell, "Cache public modules")
        page.run(shell, "Build during an outage")

        page.run(shell, "Cache private modules", values={"PASSWORD": "secret"})
        self.configure(edge, "go", page.file("Cache private modules"))
        page.run(shell, "Cache private modules", 1)
        shell("go mod edit -droprequire git.corp.example/billing")

        # The machine has no SSH, so Git's configuration maps the server to a directory.
        create_repository(edge, "/srv/git/lib.git", "lib", "v1.2.0", "edgenode")
        edge.run("git config --file /var/lib/edgenode/.gitconfig url.file:///srv/git/.insteadOf ssh://git@git.corp.example/")
        self.configure(edge, "go", page.file("Fetch modules from Git"))
        page.run(shell, "Fetch modules from Git")
        page.run(shell, "Verification")
        shell("go mod edit -droprequire corp.example/lib")

        hosting = self.chapter("hosting/reference/caching")
        edge.run("useradd -m developer && echo 'developer ALL=NOPASSWD: ALL' >/etc/sudoers.d/developer")
        create_repository(edge, "/home/developer/api", "api", "v1.0.0", "developer")
        edge.run("install -m 640 -g edgenode /dev/null /etc/edgenode/credentials && edgenode token ci >>/etc/edgenode/credentials")
        self.configure(edge, "go", '[access]\ncredentials_file = "/etc/edgenode/credentials"\n' + hosting.file("Publish a module"))
        for index in 0, 1:
            hosting.run(lambda commands: edge.run("cd /home/developer/api && runuser -u developer -- bash -e", commands), "Publish a module", index)

        # Last, because the outage does not end.
        self.internet.down = True
        page.run(shell, "Build during an outage", 1)
