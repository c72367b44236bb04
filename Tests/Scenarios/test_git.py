"""Modules from git servers that fail, need the node's CA and proxy, or move tags (docs/go-modules.md)."""

import base64
import io
import json
import select
import socket
import socketserver
import ssl
import subprocess
import threading
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor

from harness import Scenario
from upstreams import Server


class GitServer(Server):
    """git http-backend behind TLS. It counts the requests that are in progress."""

    def __init__(self, folder):
        self.folder, self.active, self.peak, self.lock = folder, 0, 0, threading.Lock()
        super().__init__()
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=git -keyout key -out ca.crt"
        subprocess.run([*request.split(), "-addext", f"subjectAltName=DNS:git.test,IP:{self.address}"], cwd=folder, check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "ca.crt", folder / "key")
        accept = self.listener.get_request

        def accept_securely():
            peer, address = accept()
            return context.wrap_socket(peer, True, False), address

        self.listener.get_request = accept_securely

    def answer(self, request):
        with self.lock:
            self.active += 1
            self.peak = max(self.peak, self.active)
        time.sleep(0.1)
        path, _, query = request.path.partition("?")
        variables = {
            "GIT_PROJECT_ROOT": str(self.folder),
            "GIT_HTTP_EXPORT_ALL": "1",
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "REQUEST_METHOD": request.command,
            "CONTENT_TYPE": request.headers.get("Content-Type", ""),
            "GIT_PROTOCOL": request.headers.get("Git-Protocol", ""),
        }
        output = subprocess.run(["/usr/bin/git", "http-backend"], env=variables, input=request.body, capture_output=True, check=False).stdout
        head, _, body = output.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
        with self.lock:
            self.active -= 1
        return int(headers.pop("Status", "200")[:3]), headers, body


class Git(Scenario):
    def setUp(self):
        self.edge = self.node()
        self.server = self.serve(GitServer(self.edge.folder))

    def start(self, host="127.0.0.1", more=""):
        url = f"https://{host}:{self.server.listener.server_port}/{{name}}"
        source = f'[[go.git]]\nmodules = ["corp.test/*"]\nurl = "{url}"\nprivate = false\n'
        self.edge.configure(f'[audit]\nfile = "{self.edge.folder}/audit"\n[upstream]\nca_files = ["{self.edge.folder}/ca.crt"]\n{more}[go]\nupstreams = "{self.serve(Server()).url}"\n{source}')
        self.edge.start()

    def git(self, name, *words):
        identity = ["-c", "user.name=test", "-c", "user.email=test@corp.test"]
        return subprocess.run(["git", *identity, "-C", self.edge.folder / name, *words], check=True, capture_output=True, text=True).stdout

    def commit(self, name, word, tag="v1.0.0"):
        (self.edge.folder / name).mkdir(exist_ok=True)
        self.git(name, "init", "-q", "-b", "main")
        self.edge.write(f"{name}/go.mod", f"module corp.test/{name}\n")
        self.edge.write(f"{name}/word", word)
        self.git(name, "add", ".")
        self.git(name, "commit", "-m", word)
        self.git(name, "tag", "-f", tag)

    def word(self, name, version="v1.0.0"):
        reply = self.edge.ask("GET", f"/corp.test/{name}/@v/{version}.zip")
        if reply.status != 200:
            return reply.body.decode()
        return zipfile.ZipFile(io.BytesIO(reply.body)).read(f"corp.test/{name}@{version}/word").decode()

    def test_many_modules_from_a_server_that_fails_now_and_then(self):
        names = [f"lib{number}" for number in range(16)]
        for name in names:
            self.commit(name, name)
        failed = set()

        def fail(request):
            name = request.path.split("/")[1]
            if name == "broken" or name not in failed:
                failed.add(name)
                return 503, {}, b""

        self.server.hook = fail
        self.start()
        self.assertIn("503", self.word("broken"))
        with ThreadPoolExecutor(16) as pool:
            self.assertEqual(list(pool.map(self.word, names)), names)
        self.assertLessEqual(self.server.peak, 6)

    def test_a_rollout_does_not_take_a_query_from_the_clone_unnoticed(self):
        self.commit("lib", "a")
        self.start()

        def release(*words):
            return self.edge.command("rollout", "create", "lib", "--to", "*", "--from", "corp.test/lib@latest", *words, check=False)

        self.assertEqual(release("--strict").returncode, 0)
        self.server.hook = lambda request: (401, {"WWW-Authenticate": 'Basic realm="git"'}, b"")
        refused = release()
        self.assertEqual(refused.returncode, 1)
        self.assertIn("correct this node's credentials", refused.stderr)
        self.server.hook = lambda request: (503, {}, b"")
        unreachable = release()
        self.assertEqual(unreachable.returncode, 1)
        self.assertIn("name a version, which works offline", unreachable.stderr)

    def test_a_slow_server_is_waited_for_and_a_silent_one_is_not(self):
        self.commit("lib", "a")
        self.start()

        def versions():
            return self.expect(self.edge.ask("GET", "/corp.test/lib/@v/list"), 200).body.split()

        self.assertEqual(versions(), [b"v1.0.0"])
        self.commit("lib", "b", "v1.1.0")
        self.server.hook = lambda request: time.sleep(1.5) if "info/refs" in request.path else None
        self.assertEqual(versions(), [b"v1.0.0", b"v1.1.0"])
        self.server.hook = lambda request: time.sleep(60)
        for limit in 4, 1:
            start = time.monotonic()
            reply = self.expect(self.edge.ask("GET", "/corp.test/lib/@v/list"), 200)
            self.assertEqual((reply.body.split(), "Warning" in reply.headers), ([b"v1.0.0", b"v1.1.0"], True))
            self.assert_budget(time.monotonic() - start, limit)

    def test_git_uses_the_proxy(self):
        seen, port = [], self.server.listener.server_port

        class Tunnel(socketserver.BaseRequestHandler):
            def handle(self):
                seen.append(self.request.recv(4096).decode())
                if base64.b64encode(b"edge:p@ss:word").decode() not in seen[-1]:
                    self.request.sendall(b'HTTP/1.1 407 Login\r\nProxy-Authenticate: Basic realm="a"\r\nConnection: close\r\n\r\n')
                    return
                with socket.create_connection(("127.0.0.1", port)) as server:
                    self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                    while data := (source := select.select([server, self.request], [], [])[0][0]).recv(65536):
                        (server if source is self.request else self.request).sendall(data)

        proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel)
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.server_close)
        self.addCleanup(proxy.shutdown)
        self.commit("lib", "a")
        password = self.edge.write("password", "p@ss:word\n")
        self.start("git.test", f'proxy = "http://127.0.0.1:{proxy.server_address[1]}"\nproxy_user = "edge"\nproxy_password_file = "{password}"\n')
        self.assertEqual(self.word("lib"), "a")
        self.assertTrue(seen[0].startswith(f"CONNECT git.test:{port}"))

    def test_a_moved_tag_and_a_lost_commit(self):
        self.commit("lib", "first")
        self.commit("lib", "lost", tag="work")
        self.start()
        self.assertEqual(self.word("lib"), "first")
        lost = json.loads(self.edge.ask("GET", "/corp.test/lib/@v/main.info").body)["Version"]
        self.assertEqual(self.word("lib", lost), "lost")
        subprocess.run(["rm", "-rf", self.edge.folder / "lib"], check=True)
        self.commit("lib", "moved")
        self.edge.ask("GET", "/corp.test/lib/@v/list")
        self.assertEqual(json.loads(self.expect(self.edge.ask("GET", f"/corp.test/lib/@v/{lost}.info"), 200).body)["Version"], lost)
        self.expect(self.edge.ask("GET", "/corp.test/lib/@v/v1.9.0.info"), 404)

        self.edge.command("rm", "corp.test/lib@v1.0.0")
        remedy = self.word("lib").rpartition("edgenode ")[2].split()
        self.edge.command(*remedy)
        self.assertEqual(self.word("lib"), "moved")
        self.commit("lib", "moved again")
        self.edge.command(*remedy)
        self.assertEqual(self.word("lib"), "moved again")
        self.assertIn("checksum forgotten", (self.edge.folder / "audit").read_text())
