"""A real Kubernetes cluster behind a WAN link. It has no cluster DNS, on which edgenode must not depend.

    node1, node2, ... --- LAN --- control (control plane and router) --- WAN --- internet (registries)
"""

import contextlib
import json
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

from harness import wait_until
from kubernetes_hosts import TOOLS, Host
from kubernetes_images import (
    ADDRESSES,
    PRIVATE_ADDRESS,
    PUBLIC_ADDRESS,
    Internet,
    busybox,
)

CONTROL, ROUTER, PAUSE = "10.56.0.1", "10.57.0.1", "registry.k8s.io/pause:3.10"
CONTAINERD = f"""
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]

[plugins."io.containerd.grpc.v1.cri"]
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "{PAUSE}"

[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{TOOLS}/conda/lib/cni"

[plugins."io.containerd.grpc.v1.cri".registry]
config_path = "/etc/containerd/certs.d"
"""
# The thresholds for image garbage collection and eviction are the defaults.
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [CONTROL],
    "failSwapOn": False,
    "makeIPTablesUtilChains": False,
    "nodeStatusUpdateFrequency": "4s",
    "oomScoreAdj": 0,
    "protectKernelDefaults": True,
    "volumePluginDir": "/run/volume-plugins",
}
# The kubelet starts only if it reads these values. They have no namespace, so files are mounted over them.
KERNEL_SETTINGS = {
    "kernel/keys/root_maxbytes": 25000000, "kernel/keys/root_maxkeys": 1000000, "kernel/panic": 10, "kernel/panic_on_oops": 1,
    "vm/overcommit_memory": 1, "vm/panic_on_oom": 0,
}


def poll(condition, what, seconds=300):
    """Like `wait_until`, for a condition that is expensive to check."""
    return wait_until(lambda: condition() or time.sleep(0.4), what, seconds)


def is_ready(resource):
    return any((condition["type"], condition["status"]) == ("Ready", "True") for condition in resource["status"].get("conditions", []))


class Worker(Host):
    """A machine with containerd, a kubelet and kube-proxy."""

    # See kubernetes_distributions.py.
    distribution = None

    def __init__(self, control, number, debian):
        super().__init__(control.directory, f"node{number}", f"10.56.0.{10 + number}", debian)
        self.control, self.number, self.subnet, self.boots = control, number, f"10.244.{number}.0/24", 0

    def boot(self):
        super().boot()
        self.boots += 1
        port = f"{self.name}-{self.boots}"
        connect(self.control, port, self)
        self.control.run(f"ip link set {port} master lan up; ip route replace {self.subnet} via {self.address}")
        self.run(f"""
            ip link set eth0 address 02:56:00:00:00:{self.number:02} up
            ip address add {self.address}/24 dev eth0
            ip route add default via {CONTROL}
            mount --make-rshared /""")
        self.run("\n".join(f"file=$(mktemp -p /run); echo {value} >$file; mount --bind $file /proc/sys/{key}" for key, value in KERNEL_SETTINGS.items()))
        if self.boots == 1:
            self.configure()
        if self.distribution:
            self.distribution.mount()
            self.distribution.generate()
        self.start_containerd()
        self.start("kubelet", f"kubelet --kubeconfig=kubeconfig --config=/etc/kubelet.json --node-ip={self.address}")
        self.start("proxy", """
            kube-proxy --kubeconfig=kubeconfig --cluster-cidr=10.244.0.0/16 --proxy-mode=nftables --oom-score-adj=0
            --conntrack-max-per-core=0 --conntrack-tcp-timeout-close-wait=0 --conntrack-tcp-timeout-established=0""")

    def start_containerd(self, debian=None):
        """`debian` selects the containerd of another suite than the machine's."""
        path = f"PATH={TOOLS}/{debian}/usr/bin:$PATH " if debian else ""
        config = self.distribution.config if self.distribution else "/etc/containerd/config.toml"
        self.start("containerd", f"{path}sh -c 'echo $$ >/run/containerd.pid; exec containerd --config={config}'")
        poll(lambda: self.attempt("ctr version").returncode == 0, "containerd serves")

    def stop_containerd(self):
        """The containers keep running."""
        self.run("pid=$(cat /run/containerd.pid); kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done")

    def configure(self):
        self.run("rm -rf /etc/containerd /etc/cni")
        bridge = {"type": "bridge", "isDefaultGateway": True, "ipam": {"type": "host-local", "subnet": self.subnet, "dataDir": "/run/ipam"}}
        self.write("/etc/cni/net.d/pods.conflist", json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]}))
        self.write("/etc/containerd/config.toml", CONTAINERD)
        self.write("/etc/kubelet.json", json.dumps(KUBELET))
        self.write("/etc/machine-id", uuid.uuid4().hex)

    def remove_image(self, reference):
        """Removes an unused image and its layers from containerd, under all of its names."""
        poll(lambda: reference not in self.run("ctr -n k8s.io containers list").split(), f"no container uses {reference}")
        digests = {row[0]: row[2] for row in map(str.split, self.run("ctr -n k8s.io images list").splitlines())}
        self.run("ctr -n k8s.io images remove --sync " + " ".join(name for name in digests if digests[name] == digests[reference]))

    def containerd_settings(self):
        root = self.path("/etc/containerd")
        return {str(path.relative_to(root)): path.read_text() for path in root.rglob("*") if path.is_file()}


def connect(host, interface, other):
    subprocess.run(
        ["nsenter", "-t", host.pid, "-n", "ip", "link", "add", interface, "type", "veth", "peer", "eth0", "netns", other.pid],
        env=host.environment, check=True,
    )


class Cluster:
    api_options = ""
    controllers = "root-ca-cert-publisher,serviceaccount,ttl-after-finished"

    def __init__(self, cleanup):
        """Starts the control plane and the registries. They end with `cleanup`, an ExitStack."""
        self.cleanup, self.workers, self.token = cleanup, [], uuid.uuid4().hex
        self.directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="edgenode-")))
        self.write_shared_files()
        self.control = self.boot(Host(self.directory, "control", CONTROL))
        self.run = self.control.run
        self.run(f"""
            ip link add lan address 02:56:00:00:00:00 up type bridge; ip address add {CONTROL}/24 dev lan
            nft 'add table ip router; add chain ip router outage {{ type filter hook forward priority 0; }}'""")
        self.connect_to_internet()
        self.start_control_plane()

    def connect_to_internet(self):
        self.internet = self.boot(Internet(self.directory))
        connect(self.control, "wan", self.internet)
        self.run(f"ip link set wan up; ip address add {ROUTER}/24 dev wan")
        self.internet.run(f"""
            ip link set eth0 up; ip address add {PUBLIC_ADDRESS}/24 dev eth0; ip address add {PRIVATE_ADDRESS}/24 dev eth0
            ip route add 10.0.0.0/8 via {ROUTER}""")
        self.internet.start_registries()
        self.internet.push(PAUSE, busybox())

    def boot(self, host):
        self.cleanup.callback(host.power_off)
        host.boot()
        return host

    def write_shared_files(self):
        names = [f"DNS:{name}" for name in (*ADDRESSES, "kubernetes.default.svc")]
        names += [f"IP:{address}" for address in (CONTROL, PUBLIC_ADDRESS, PRIVATE_ADDRESS, "10.96.0.1")]
        signed = f"-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName={','.join(names)}"
        for name, options in ("ca", ""), ("server", signed):
            command = f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name} -keyout {name}.key -out {name}.crt"
            subprocess.run(f"{command} {options}".split(), cwd=self.directory, check=True, capture_output=True)
        files = {
            "hosts": "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in ADDRESSES.items()),
            "resolv.conf": "nameserver 127.0.0.1\n",
            "tokens": f"{self.token},admin,1,system:masters\n",
            "kubeconfig": json.dumps({
                "clusters": [{"name": "site", "cluster": {"server": f"https://{CONTROL}:6443", "certificate-authority": f"{self.directory}/ca.crt"}}],
                "users": [{"name": "admin", "user": {"token": self.token}}],
                "contexts": [{"name": "site", "context": {"cluster": "site", "user": "admin"}}],
                "current-context": "site",
            }),
        }
        for name, text in files.items():
            (self.directory / name).write_text(text)

    def start_control_plane(self):
        self.control.start("etcd", "etcd --data-dir=/run/etcd")
        self.control.start("api", f"""
            kube-apiserver --advertise-address={CONTROL} --etcd-servers=http://127.0.0.1:2379 --service-cluster-ip-range=10.96.0.0/24
            --authorization-mode=RBAC --token-auth-file=tokens --tls-cert-file=server.crt --tls-private-key-file=server.key
            --service-account-issuer=https://kubernetes.default.svc.cluster.local --service-account-key-file=server.crt
            --service-account-signing-key-file=server.key --kubelet-preferred-address-types=InternalIP
            --enable-priority-and-fairness=false --watch-cache=false {self.api_options}""")

        def serves():
            with contextlib.suppress(OSError):
                return self.request("GET", "/readyz").status == 200

        poll(serves, "kube-apiserver serves")
        options = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
        self.control.start("scheduler", f"kube-scheduler {options}")
        self.control.start("controllers", f"""
            kube-controller-manager {options} --root-ca-file=ca.crt --kube-api-qps=200 --node-monitor-period=1s
            --controllers=cronjob,daemonset,deployment,endpointslice,garbagecollector,job,namespace,nodelifecycle,podgc,replicaset
            --controllers={self.controllers}""")

    def add_workers(self, *suites):
        """Adds one machine for each Debian suite, with that suite's containerd."""
        for suite in suites:
            self.workers.append(self.boot(Worker(self.control, len(self.workers) + 1, suite)))
        poll(lambda: sum(map(is_ready, self.api("GET", "/api/v1/nodes")["items"])) == len(self.workers), "the kubelets are ready")

    def request(self, method, path, body=None):
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return self.control.request(6443, method, path, body and json.dumps(body), {"Authorization": f"Bearer {self.token}", "Content-Type": media_type})

    def api(self, method, path, body=None):
        reply = self.request(method, path, body)
        assert reply.status < 300, reply.body
        return json.loads(reply.body)

    def pods(self, namespace="default", labels=""):
        return self.api("GET", f"/api/v1/namespaces/{namespace}/pods?labelSelector={labels}")["items"]

    def deploy(self, name, image, secret=None, policy="IfNotPresent", is_stopped=False):
        """Creates or changes a DaemonSet, which replaces all of its pods at once. A stopped one selects no machine."""
        pod = {
            "containers": [{"name": name, "image": image, "imagePullPolicy": policy}],
            "imagePullSecrets": [{"name": secret}] if secret else [],
            "nodeSelector": {"kubernetes.io/os": "none" if is_stopped else "linux"},
        }
        body = {"metadata": {"name": name}, "spec": {
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
            "updateStrategy": {"rollingUpdate": {"maxUnavailable": "100%"}},
        }}
        path = "/apis/apps/v1/namespaces/default/daemonsets"
        if self.request("POST", path, body).status != 201:
            self.api("PATCH", f"{path}/{name}", body)

    def wait_for_rollout(self, name, namespace="default"):
        def is_complete():
            daemons = self.api("GET", f"/apis/apps/v1/namespaces/{namespace}/daemonsets/{name}")
            counts = {daemons["status"].get(key) for key in ("updatedNumberScheduled", "numberReady")}
            return daemons["status"].get("observedGeneration") == daemons["metadata"]["generation"] and counts == {len(self.workers)}

        poll(is_complete, f"{name} is ready on every machine")

    def logs(self, name):
        paths = (f"/api/v1/namespaces/default/pods/{pod['metadata']['name']}/log" for pod in self.pods(labels=f"app={name}"))
        return [self.request("GET", path).body.decode().strip() for path in paths]

    def cut_wan(self, verdict="drop"):
        self.run(f"nft add rule ip router outage oifname wan meta l4proto tcp {verdict}")

    def restore_wan(self):
        self.run("nft flush chain ip router outage")

    def wan_bytes(self):
        """Counts both directions."""
        return sum(int(self.control.path(f"/sys/class/net/wan/statistics/{direction}_bytes").read_text()) for direction in ("rx", "tx"))

    def describe(self):
        """What is needed to understand a failure."""
        return self.control.attempt("""
            set +e; exec 2>&1
            tail -n 4 node*.log control*.log | cut -c -300
            kubectl get nodes,pods -A -o wide
            kubectl events -A --types=Warning | tail -n 20
            for pod in $(kubectl -n edgenode get pods -o name); do kubectl -n edgenode logs $pod --all-containers --prefix --tail=30; done""").stdout
