"""One row for every route and method of a node, and the list of routes that the sources define."""

import re
from collections import namedtuple

from declared_routes import ADMIN_PREFIX, declarations
from harness import ROOT
from upstreams import digest_of, module_zip

METHODS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]
ABSENT = digest_of(b"absent")
UPLOAD = "0" * 32
# Not a URL, so that no node asks it for anything.
ISSUER = "matrix"

# `route` is the name in the sources, or the declared path of an operator route. `needs` maps methods to the right that they
# need; all other methods must be refused. `allowed` has the statuses for callers with that right.
Row = namedtuple("Row", "route path needs allowed body headers", defaults=(None, None))


def reading(right):
    return {"GET": right, "HEAD": right}


def image_rows(repository, image):
    base, manifest = f"/v2/{repository}", {"Content-Type": image.type}
    return [
        Row("manifest", f"{base}/manifests/1", reading("pull"), {200}),
        Row("manifest", f"{base}/manifests/{image.digest}", reading("pull"), {200}),
        Row("blob", f"{base}/blobs/{image.layer_digest}", reading("pull"), {200}),
        Row("FetchRoute.path", f"/api/v1/fetch{base}/blobs/{image.layer_digest}", {"GET": "pull"}, {200}),
        Row("tags", f"{base}/tags/list", reading("pull"), {200}),
        Row("referrers", f"{base}/referrers/{image.digest}", reading("pull"), {200}),
        Row("begin", f"{base}/blobs/uploads/?digest={image.layer_digest}", {"POST": "push"}, {201}, image.layer),
        Row("status", f"{base}/blobs/uploads/{UPLOAD}", reading("upload status"), {404}),
        Row("append", f"{base}/blobs/uploads/{UPLOAD}", {"PATCH": "push"}, {404}),
        Row("finish", f"{base}/blobs/uploads/{UPLOAD}?digest={ABSENT}", {"PUT": "push"}, {404}),
        Row("cancel", f"{base}/blobs/uploads/{UPLOAD}", {"DELETE": "push"}, {404}),
        Row("blob", f"{base}/_deltas/{image.layer_digest}?after=0", reading("pull"), {200}),
        Row("blob", f"{base}/_deltas/{image.layer_digest}?padding=0&chunks=", reading("pull"), {200}),
        Row("applyDelta", f"{base}/_deltas/{ABSENT}?upload={ABSENT}", {"POST": "push"}, {404}),
        Row("putManifest", f"{base}/manifests/1", {"PUT": "push"}, {201}, image.manifest, manifest),
        Row("deleteManifest", f"{base}/manifests/absent", {"DELETE": "delete"}, {404}),
        Row("deleteManifest", f"{base}/manifests/{ABSENT}", {"DELETE": "delete"}, {404}),
        Row("deleteBlob", f"{base}/blobs/{ABSENT}", {"DELETE": "delete"}, {404}),
        *contents_rows(f"{repository}:1"),
    ]


def module_rows(path):
    return [
        Row("list", f"/{path}/@v/list", reading("pull"), {200}),
        Row("latest", f"/{path}/@latest", reading("pull"), {200}),
        Row("info", f"/{path}/@v/v1.0.0.info", reading("pull"), {200}),
        Row("mod", f"/{path}/@v/v1.0.0.mod", reading("pull"), {200}),
        Row("zip", f"/{path}/@v/v1.0.0.zip", reading("pull"), {200}),
        Row("zip", f"/{path}/@v/v1.0.0.zip?delta=describe", reading("pull"), {200}),
        Row("zip", f"/{path}/@v/v1.0.0.zip", {"PUT": "push"}, {200}, module_zip(path)),
        Row("FetchRoute.path", f"/api/v1/fetch/{path}/@v/v1.0.0.zip", {"GET": "pull"}, {200}),
        Row("sumDB", f"/sumdb/sum.test/lookup/{path}@v1.0.0", reading("nothing"), {404}),
        *contents_rows(f"{path}@v1.0.0"),
    ]


def contents_rows(name):
    return [
        Row("/api/v1/contents/why", f"/api/v1/contents/why?name={name}", reading("why"), {200}),
        Row("/api/v1/contents", f"/api/v1/contents?name={name}&dry_run=true", {"DELETE": "admin"}, {200, 404}),
    ]


NODE_ROWS = [
    Row('"/"', "/", reading("status"), {200}),
    Row('"/"', "/?find=app", reading("status"), {200}),
    Row('"/"', "/?fleet", reading("status"), {200}),
    Row('"/"', "/?rollout=absent", reading("status"), {404}),
    Row('"/"', "/?image=mirror.test/public/app", reading("status"), {200, 404}),
    Row("/api/v1/fleet", "/api/v1/fleet", reading("status"), {200}),
    Row("/api/v1/fleet/machines", "/api/v1/fleet/machines", reading("status"), {200}),
    Row("ReadinessQuery.path", "/api/v1/fleet/ready", reading("status"), {400}),
    Row("/api/v1/fleet", "/api/v1/fleet?site=absent", {"DELETE": "administrator"}, {400}),
    Row("/api/v1/fleet/recovery", "/api/v1/fleet/recovery", {"POST": "administrator"}, {400}),
    Row("/api/v1/rollouts/{name}", "/api/v1/rollouts/absent", {**reading("revisions"), "POST": "administrator", "DELETE": "administrator"}, {400}),
    Row("/api/v1/sites", "/api/v1/sites?site=absent", {**reading("operator"), "POST": "administrator"}, {400}),
    Row("/api/v1/sites/settings", "/api/v1/sites/settings?site=absent", {**reading("operator"), "POST": "administrator"}, {400}),
    Row("/api/v1/sites/diagnostics", "/api/v1/sites/diagnostics", {"POST": "operator"}, {400}),
    Row("JoinRequest.path", "/api/v1/sites/join", {"POST": "nothing"}, {400}),
    Row("NodeAdmission.path", "/api/v1/head-office/join", {"POST": "nothing"}, {400}),
    # Only an enrolled node may read this.
    Row("SiteProfile.path", "/api/v1/sites/self", {}, set()),
    # Only client nodes may use these, and only over TLS.
    Row("ClientJoinRequest.path", "/api/v1/clients/join", {}, set()),
    Row("ClientProfile.path", "/api/v1/clients/self", {}, set()),
    Row("DiagnosticRequest.path", "/api/v1/fleet/diagnostics", {}, set()),
    *(Row(f"/api/v1/rollouts/{{name}}/{verb}", f"/api/v1/rollouts/absent/{verb}", {"POST": "administrator"}, {400}) for verb in ("plan", "promote", "retry", "rollback")),
    Row("SyncResponder.path", "/api/v1/fleet/sync?rollout=absent", {"GET": "settings"}, {404}),
    Row("PollRequest.path", "/api/v1/fleet/poll", {"GET": "nothing"}, {422}),
    Row("RelayRoute.path", "/api/v1/fleet/relay", {"POST": "nothing"}, {422}),
    Row("PackResponder.path", "/api/v1/fleet/pack", {"POST": "settings"}, {422}),
    Row("/api/v1/pins", "/api/v1/pins?pattern=absent", {**reading("operator"), "POST": "operator", "DELETE": "operator"}, {200}),
    Row("/api/v1/peers", "/api/v1/peers", reading("operator"), {200}),
    Row('"/api/v1/status"', "/api/v1/status", reading("status"), {200}),
    Row('"/metrics"', "/metrics", reading("status"), {200}),
    Row('"/healthz"', "/healthz", reading("nothing"), {200}),
    Row('"/readyz"', "/readyz", reading("nothing"), {200}),
    Row("/api/v1/contents", "/api/v1/contents", reading("status"), {200}),
    Row("/api/v1/contents/site", "/api/v1/contents/site", {**reading("status"), "POST": "status"}, {200}, b'{"items": []}'),
    Row(
        "/api/v1/alarms",
        "/api/v1/alarms?until=2000-01-01T00:00:00.000Z",
        {"DELETE": "operator", "POST": "operator"},
        {303},
    ),
    Row("ClientSetupInfo.path", "/client-config", reading("settings"), {200}),
    Row('ClientSetupInfo.path + "/"', "/client-config/go", reading("settings"), {200, 404}),
    Row("PullCheck.path", "/client-config/check?tag=absent", reading("nothing"), {200}),
    Row('"/edgenode.invalid/"', "/edgenode.invalid/check/@v/v0.0.0-a.info", reading("nothing"), {200}),
    Row("NameTable.path", "/api/v1/names", reading("settings"), {200}),
    Row("UpstreamProbe.path", "/api/v1/upstreams", reading("settings"), {200}),
    Row("base", "/v2/", reading("login"), {200}),
    Row('"/v2"', "/v2", reading("login"), {200}),
    Row('"/v2/"', "/v2/token?service=edgenode", reading("token"), {200}),
    Row('"/v2/"', "/v2/token?scope=repository:a/b:pull", reading("nothing"), {200}),
    Row("catalog", "/v2/_catalog", reading("status"), {200}),
    Row('"/sumdb/"', "/sumdb/sum.test/latest", reading("nothing"), {404}),
    Row("/api/v1/scan", "/api/v1/scan", reading("status"), {200}),
    Row("ScanResponder.pagePath", "/scan", reading("status"), {200}),
    Row("DatabaseResponder.path", "/vulndb/index/db.json", reading("nothing"), {404}),
    Row("IdentityService.keysPath", f"/api/v1/oidc/keys?name=corp&issuer={ISSUER}", {"GET": "nothing"}, {200}),
    Row("LoginAuthority.path", "/api/v1/oidc/revocations", {"GET": "nothing"}, {200}),
    Row("Self.path", "/api/v1/login", {"GET": "nothing", "POST": "exchange"}, {200}),
    Row("Self.path", "/api/v1/login?user=corp/absent", {"DELETE": "administrator"}, {422}),
    # The provider of the matrix has no pages.
    Row("Self.pagePath", "/login", {"GET": "nothing"}, {503}),
    # Only the connections between members have these.
    Row("CertificateService.path", "/api/v1/tls/certificate", {}, set()),
    Row("ClaimResponder.path", "/api/v1/fleet/claim", {}, set()),
    Row("DiagnosticPeerResponder.path", "/api/v1/fleet/diagnostics/peer", {}, set()),
    Row("NeighborResponder.path", "/api/v1/fleet/neighbor", {}, set()),
    Row("PeerClientQuery.path", "/api/v1/clients/member", {}, set()),
    Row("PlatformResponder.path", "/api/v1/fleet/platforms", {}, set()),
    Row("RotationService.path", "/api/v1/cluster/rotation", {}, set()),
    # Only the control socket has these, for the token in the run file.
    Row("AdminProtocol.prefix", "/api/v1/admin/reload", {}, set()),
]


def routes_in_sources():
    """Every operator route, every other path that is given to a router, and every case of the requests that the protocols parse."""
    sources = {path.name: path.read_text() for path in (ROOT / "Sources").rglob("*.swift")}
    routes = {route.path for route in declarations() if not route.path.startswith(ADMIN_PREFIX)}
    for text in sources.values():
        routes.update(re.findall(r"Route\(\s*\.(?:exact|prefix)\((.+?)\),", text))
    enums = [
        ("RegistryRequest.swift", "Endpoint"),
        ("HostedRequest.swift", "Action"),
        ("GoRequest.swift", "GoRequest"),
    ]
    for file, name in enums:
        indent, body = re.search(rf"^( *)(?:\w+ )?enum {name}\b(.*?)^\1}}", sources[file], re.MULTILINE | re.DOTALL).groups()
        routes.update(re.findall(rf"^{indent}    case (\w+)", body, re.MULTILINE))
    return routes
