"""Debian's Glewlwyd, a real OpenID Connect provider, which scripts/setup-glewlwyd.sh unpacks."""

import json
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path
from urllib.parse import parse_qs, urlsplit
from urllib.request import OpenerDirector, Request

from dates import SHIFT
from harness import ROOT, wait_until
from identity_provider import key
from ports import free_port
from test_identity_login import browser, visit

PACKAGE = ROOT / ".cache/glewlwyd"
# A new database has this password for its admin.
PASSWORD = "password"


class Glewlwyd:
    def __init__(self, folder: Path) -> None:
        port, modules, self.log = free_port(), PACKAGE / "usr/lib/glewlwyd", folder / "glewlwyd.log"
        self.url, self.admin = f"http://127.0.0.1:{port}", browser()
        self.issuer = self.url + "/api/oidc"
        with closing(sqlite3.connect(folder / "glewlwyd.db")) as database, database:
            database.executescript("BEGIN;" + (PACKAGE / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text())
            users = {"use-glewlwyd-connection": True, "data-format": {"groups": {"multiple": True, "read": True, "write": True, "profile-read": True}}}
            database.execute("UPDATE g_user_module_instance SET gumi_parameters = ?", [json.dumps(users)])
        settings = {
            "port": port, "bind_address": "127.0.0.1", "external_url": self.url, "api_prefix": "api", "login_url": "login.html",
            "cookie_secure": 0, "log_mode": "console", "log_level": "DEBUG", "hash_algorithm": "SHA512",
            "admin_scope": "g_admin", "profile_scope": "g_profile", "user_auth_scheme_module_path": f"{modules}/scheme",
            **{f"{kind}_module_path": f"{modules}/{kind}" for kind in ("user", "client", "plugin")},
        }
        text = "".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())
        (folder / "glewlwyd.conf").write_text(text + f'database = {{ type = "sqlite3"; path = "{folder}/glewlwyd.db"; }}\n')
        environment = {"LD_LIBRARY_PATH": ":".join(map(str, PACKAGE.glob("**/lib/*-linux-gnu"))), **SHIFT}
        with self.log.open("w") as log:
            words = [f"{PACKAGE}/usr/bin/glewlwyd", f"--config-file={folder}/glewlwyd.conf"]
            self.process = subprocess.Popen(words, env=environment, stdout=log, stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def is_serving(self) -> bool:
        assert self.process.poll() is None, self.log.read_text()
        try:
            return visit(self.admin, self.url + "/config")[0] == 200
        except OSError:
            return False

    def call(self, opener: OpenerDirector, path: str, document: object, method: str = "POST") -> None:
        request = Request(f"{self.url}/api/{path}", json.dumps(document).encode(), {"Content-Type": "application/json"}, method=method)
        status, _, text = visit(opener, request)
        assert status == 200, f"{path}: {status} {text}\n{self.log.read_text()[-2000:]}"

    def set_up(self) -> None:
        wait_until(self.is_serving, "Glewlwyd serves")
        self.call(self.admin, "auth/", {"username": "admin", "password": PASSWORD})
        parameters = {
            "iss": self.issuer, "jwt-type": "rsa", "jwt-key-size": "256", "key": key("first").pem.decode(), "cert": key("first").public().decode(),
            "jwks-show": True, "access-token-duration": 600, "refresh-token-duration": 600, "code-duration": 600, "subject-type": "public",
            "auth-type-code-enabled": True, "auth-type-device-enabled": True, "auth-type-id-token-enabled": True, "allow-non-oidc": False,
            "device-authorization-interval": 1, "pkce-allowed": True, "pkce-required": True, "email-claim": "mandatory",
            "claims": [{"name": "groups", "user-property": "groups", "type": "string", "mandatory": True}],
        }
        self.call(self.admin, "mod/plugin/", {"module": "oidc", "name": "oidc", "display_name": "OIDC", "parameters": parameters})

    def add_user(self, name: str, email: str, groups: list[str]) -> None:
        user = {"username": name, "password": PASSWORD, "email": email, "groups": groups, "scope": ["openid", "g_profile"], "enabled": True}
        self.call(self.admin, "user/", user)

    def add_client(self, name: str, flows: list[str], redirects: list[str], secret: str = "", method: str = "none") -> None:
        client = {"client_id": name, "name": name, "enabled": True, "scope": [], "authorization_type": flows, "redirect_uri": redirects}
        confidential = {"confidential": True, "client_secret": secret, "token_endpoint_auth_method": [method]} if secret else {}
        self.call(self.admin, "client/", client | confidential)

    def sign_in(self, user: str, url: str, opener: OpenerDirector) -> tuple[int, str, str]:
        """Opens `url`, and makes the calls of the script on the login page: the password, the consent, and "Continue"."""
        _, page, text = visit(opener, url)
        assert page.startswith(self.url + "/login.html"), f"{page}: {text}\n{self.log.read_text()[-2000:]}"
        fields = {name: values[0] for name, values in parse_qs(urlsplit(page).query).items()}
        self.call(opener, "auth/", {"username": user, "password": PASSWORD})
        self.call(opener, f"auth/grant/{fields['client_id']}", {"scope": fields["scope"]}, "PUT")
        return visit(opener, fields["callback_url"] + "&g_continue")
