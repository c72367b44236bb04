"""Real proxies between the sites of wan.py and their head office. scripts/setup-proxies.sh unpacks the programs."""

import socket
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

from harness import ROOT, wait_until

TOOLS = ROOT / ".cache/proxies"
# Only the proxies can resolve it.
OFFICE_NAME = "hq.corp.example"


class Proxy:
    """Runs on a machine beside the head office, and so at the far end of each line. The base class is a direct connection."""

    def __init__(self):
        self.address = None

    def setup_options(self):
        return ()

    def office_tables(self):
        return ""

    def site_options(self):
        return ()

    def node_tables(self):
        return ""

    def start(self, wan, host):
        pass

    def run(self, wan, host, program, flag, configuration, port):
        """Starts the program in the foreground, and waits until it listens."""
        folder = Path(wan.enterContext(tempfile.TemporaryDirectory(prefix="edgenode-")))
        (folder / "configuration").write_text(configuration)
        (folder / "hosts").write_text(f"{wan.office.host.address} {OFFICE_NAME}\n")
        self.log = folder / "log"
        environment = {"PATH": "/usr/bin:/bin", "LD_LIBRARY_PATH": ":".join(map(str, [TOOLS / "usr/lib", *TOOLS.glob("usr/lib/*-linux-gnu")]))}
        with host.inside(), self.log.open("w") as log:
            words = ["unshare", "--mount", "sh", "-ec", 'mount --bind hosts /etc/hosts; exec "$@"', "sh"]
            words += [TOOLS / program[0], *program[1:], flag, folder / "configuration"]
            process = wan.enterContext(subprocess.Popen(words, cwd=folder, env=environment, stdout=log, stderr=log))
        wan.cleanup.callback(process.kill)

        def listens():
            assert process.poll() is None, self.log.read_text()
            with host.inside(), suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                return True

        wait_until(listens, f"{program[0]} listens")


class LoadBalancer(Proxy):
    """Sites use its address as the head office's. One that terminates TLS has the head office's certificate."""

    PORT = 443

    def setup_options(self):
        return "--shared", self.address

    def site_options(self):
        return "--parent", f"https://{self.address}:{self.PORT}"

    def office_tables(self):
        return f'[access]\ntrusted_proxies = ["{self.address}"]\n'

    def identity(self, office):
        """Returns a file with the certificate and its key."""
        return office.write("proxy.pem", "".join((office.data / "tls" / name).read_text() for name in ("node.crt", "node.key")))


class Nginx(LoadBalancer):
    """Has nginx's defaults: HTTP/1.0 to the head office, a connection for each request, and a read timeout of 60 s."""

    def __init__(self, buffers=True):
        super().__init__()
        self.buffers = buffers

    def start(self, wan, host):
        identity = self.identity(wan.office)
        temporary = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        configuration = f"""
            daemon off; master_process off; user root; pid pid;
            events {{}}
            http {{
                access_log /dev/stdout; {temporary}
                server {{
                    listen {self.PORT} ssl;
                    ssl_protocols TLSv1.2 TLSv1.3;
                    ssl_certificate {identity};
                    ssl_certificate_key {identity};
                    location / {{
                        proxy_pass https://{wan.office.host.address}:{wan.office.port};
                        proxy_set_header Host $http_host;
                        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
                        proxy_set_header X-Forwarded-Proto https;
                        {"" if self.buffers else "proxy_buffering off;"}
                    }}
                }}
            }}"""
        self.run(wan, host, ["usr/sbin/nginx", "-e", "stderr", "-p", "."], "-c", configuration, self.PORT)


class HAProxy(LoadBalancer):
    """Has the timeouts of Debian's haproxy.cfg, which end a request or a connection after 50 s of silence."""

    def __init__(self, mode):
        super().__init__()
        self.terminates_tls = mode == "http"

    def office_tables(self):
        return super().office_tables() if self.terminates_tls else "[access]\nrequire_login = true\n"

    def start(self, wan, host):
        debian = (TOOLS / "etc/haproxy/haproxy.cfg").read_text().partition("\ndefaults\n")[2]
        timeouts = [line for line in debian.splitlines() if line.split()[:1] == ["timeout"]]
        server = f"server office {wan.office.host.address}:{wan.office.port}"
        if self.terminates_tls:
            listener = [f"bind :{self.PORT} ssl crt {self.identity(wan.office)}", "mode http", "option httplog", "option forwardfor"]
            listener += ["http-request set-header X-Forwarded-Proto https", f"{server} ssl verify none"]
        else:
            listener = [f"bind :{self.PORT}", "mode tcp", "option tcplog", server]
        lines = ["global", "maxconn 500", "defaults", "log stdout format raw daemon", *timeouts, "listen office", *listener, ""]
        self.run(wan, host, ["usr/sbin/haproxy", "-db"], "-f", "\n".join(lines), self.PORT)


class Tinyproxy(Proxy):
    """A forward proxy, which sites pass with CONNECT. Its timeout is Debian's."""

    PORT = 8888

    def setup_options(self):
        return "--name", OFFICE_NAME

    def site_options(self):
        return "--parent", f"https://{OFFICE_NAME}:4890"

    def node_tables(self):
        return f'[upstream]\nproxy = "http://{self.address}:{self.PORT}"\n'

    def start(self, wan, host):
        configuration = f"Port {self.PORT}\nTimeout 600\nConnectPort {wan.office.port}\n"
        self.run(wan, host, ["usr/bin/tinyproxy", "-d"], "-c", configuration, self.PORT)
