"""docker-registry with TLS on a `Machine`."""

import json

from harness import ROOT

# The password of the user edge.
PASSWORD, PASSWORD_HASH = "pull-only-4f7c1e", "$2b$04$UGQI66u5aCqqZAoYvmwKGe8pH/XyteB6g.WFtxd9EfHzsygok1F1S"


def start_registry(machine, address, names, trusting, has_login=False):
    """Serves `names` on port 443 of an address, with a certificate that the machines in `trusting` accept."""
    name = names[0]
    settings = {
        "version": "0.1",
        "storage": {"inmemory": {}},
        "http": {"addr": f"{address}:443", "tls": {"certificate": f"/tmp/{name}.crt", "key": f"/tmp/{name}.key"}},
    }
    if has_login:
        machine.put("htpasswd", f"edge:{PASSWORD_HASH}\n".encode())
        settings["auth"] = {"htpasswd": {"realm": "corp", "path": "/tmp/htpasswd"}}
    machine.put(name, (ROOT / ".cache/clients/usr/bin/docker-registry").read_bytes())
    machine.put(f"{name}.yaml", json.dumps(settings).encode())
    machine.run(f"""
        openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name} \\
            -addext subjectAltName={",".join(f"DNS:{each}" for each in names)} -keyout {name}.key -out {name}.crt
        chmod +x {name} && systemd-run /tmp/{name} serve /tmp/{name}.yaml
        curl -sk --retry 30 --retry-connrefused --retry-delay 1 https://{address}/v2/""")
    for other in trusting:
        other.run(f"tee /usr/local/share/ca-certificates/{name}.crt >>/etc/ssl/certs/ca-certificates.crt", machine.get(f"{name}.crt").decode())
