"""What a user does with each client. Every operation uses content that no machine has seen, and returns the outcome of each step."""

import json

from outside_world import (
    COMPANY,
    LOGIN,
    PRIVATE_MODULES,
    SIGNATURES,
    SIGNING_REGISTRY,
    USER,
    docker_archive,
    unique,
)
from registry_machine import PASSWORD

PULL, OWN_LOGIN, SIGNED, BUILD, LOG_IN, PUSH = OPERATIONS = "pull", "pull with its own login", "signed pull", "build", "login", "push"
# The image in the site's rollout.
RELEASED = f"{COMPANY}/retail/pos:1"
# One registry takes a password with each request, and the other has a token service.
PRIVATE_PREFIXES = f"{COMPANY}/it", "ghcr.io/vendor"
# This registry's token service is on another host.
GITLAB = "registry.gitlab.com"
LOGIN_ENVIRONMENT = "touch /etc/environment; set -a; . /etc/environment; set +a"
REFUSED, NO_RESULT = "refused", "no result"


def prepare(machine, world):
    """Gives a machine the settings that its user had before edgenode."""
    logins = {"auths": {name: {"auth": LOGIN.split()[1]} for name in (COMPANY, "ghcr.io", GITLAB)}}
    signed_by = {"type": "signedBy", "keyType": "GPGKeys", "keyPath": "/etc/containers/release.gpg"}
    policy = {"default": [{"type": "insecureAcceptAnything"}], "transports": {"docker": {SIGNING_REGISTRY: [signed_by]}}}
    checksum_key = world.checksums.table.split('"')[3]
    machine.put("release.gpg", world.machine.get("release.gpg"))
    machine.run(f"""
        mkdir -p own /etc/containers/registries.d ~/.config/go && cp release.gpg /etc/containers
        echo '{json.dumps(logins)}' >own/config.json
        echo '{json.dumps(policy)}' >/etc/containers/policy.json
        printf 'docker:\\n  {SIGNING_REGISTRY}:\\n    sigstore: https://{SIGNATURES}\\n' >/etc/containers/registries.d/vendor.yaml
        printf '[storage]\\ndriver = "vfs"\\nrunroot = "/run/containers/storage"\\ngraphroot = "/var/lib/containers/storage"\\n' >/etc/containers/storage.conf
        printf 'GOSUMDB={checksum_key}\\nGOPRIVATE={PRIVATE_MODULES}\\n' >~/.config/go/env
        echo 'machine {PRIVATE_MODULES} login {USER} password {PASSWORD}' >~/.netrc""")


class Client:
    """`transcript` has the commands of the last operation, with their output, and `public_names` what it has fetched without a login."""

    def __init__(self, machine, world):
        self.machine, self.world = machine, world
        self.transcript, self.public_names = [], []

    @property
    def operations(self):
        methods = {PULL: "pull", OWN_LOGIN: "pull_with_login", SIGNED: "pull_signed", BUILD: "build", LOG_IN: "log_in", PUSH: "push"}
        return {operation: getattr(self, method) for operation, method in methods.items() if hasattr(self, method)}

    def perform(self, operation):
        """Returns whether each step has ended as its user wants."""
        self.transcript, self.public_names = [], []
        return self.operations[operation]()

    def succeeds(self, script):
        """Runs commands with the environment of a login."""
        output = self.machine.run(f"{LOGIN_ENVIRONMENT}; timeout 100 bash -e && echo succeeded || echo status $?", f"{{ {script}\n}} </dev/null")
        self.transcript.append(f"$ {script}\n{output}")
        return output.endswith("succeeded\n")

    def is_refused(self, script, *reasons):
        return not self.succeeds(script) and any(reason in self.transcript[-1].lower() for reason in reasons)

    def identify(self, script, builds):
        """Runs commands that print a digest of what they have fetched. Returns the label that `builds` has for it, or why there is none."""
        if not self.succeeds(script):
            return NO_RESULT if self.transcript[-1].endswith("status 124\n") else REFUSED
        return next((label for digest, label in builds.items() if digest in self.transcript[-1]), "unknown content")


class ImageClient(Client):
    """Subclasses define the commands. `{login}` in them is empty or `with_login`."""

    def fetches(self, name, has_login=False):
        return self.succeeds(self.pull_command.format(name=name, login=self.with_login if has_login else ""))

    def content_of(self, name, builds, has_login=False):
        """Pulls an image, and keeps it."""
        commands = self.pull_command, self.digest_command
        return self.identify("; ".join(command.format(name=name, login=self.with_login if has_login else "") for command in commands), builds)

    def pull(self):
        names = [self.world.new_image(prefix) for prefix in ("docker.io/library", "quay.io/team")]
        self.public_names = [name.removesuffix(":1").rpartition("/")[2] for name in names]
        return [self.fetches(name) for name in names]

    def pull_with_login(self):
        names = [RELEASED, *map(self.world.new_image, (*PRIVATE_PREFIXES, f"{GITLAB}/vendor"))]
        outcomes = [self.fetches(name, has_login=True) for name in names]
        self.succeeds(self.remove_command.format(name=RELEASED))
        return outcomes

    def push(self):
        outcomes = []
        for prefix in PRIVATE_PREFIXES:
            name, archive = f"{prefix}/{unique()}:1", f"{unique()}.tar"
            self.machine.put(archive, docker_archive(name))
            outcomes.append(self.succeeds(self.push_command.format(name=name, archive=archive, login=self.with_login)) and self.world.has_image(name))
        return outcomes


class Engine(ImageClient):
    """docker and podman have the same commands."""

    with_login = "DOCKER_CONFIG=/tmp/own REGISTRY_AUTH_FILE=/tmp/own/config.json"

    def __init__(self, machine, world):
        super().__init__(machine, world)
        self.pull_command = f"{{login}} {self.program} pull -q {{name}}"
        self.digest_command = f"{self.program} image inspect {{name}} | grep -A1 Layers"
        self.remove_command = f"{self.program} rmi {{name}}"
        self.push_command = f"{self.program} load -i {{archive}}; {{login}} {self.program} push {{name}}"

    def build(self):
        stages = "".join(f"FROM {self.world.new_image(prefix)} AS s{number}\\n" for number, prefix in enumerate((*PRIVATE_PREFIXES, "docker.io/library")))
        dockerfile = f"{stages}COPY --from=s0 /content /a\\nCOPY --from=s1 /content /b\\n"
        return [self.succeeds(f"cd $(mktemp -d); printf '{dockerfile}' >Dockerfile; {self.with_login} DOCKER_BUILDKIT=1 {self.program} build .")]

    def log_in(self):
        def command(registry, password):
            return f"export DOCKER_CONFIG=$(mktemp -d); echo {password} | REGISTRY_AUTH_FILE=$DOCKER_CONFIG/config.json {self.program} login -u {USER} --password-stdin {registry}"

        outcomes = []
        for registry in COMPANY, "ghcr.io":
            outcomes.append(self.succeeds(command(registry, PASSWORD)))
            outcomes.append(self.is_refused(command(registry, "mistyped"), "unauthorized", "invalid username/password"))
        return outcomes


class Docker(Engine):
    program = "docker"


class Podman(Engine):
    program = "podman"

    def pull_signed(self):
        signed, unsigned = self.world.signed, self.world.new_image(f"{SIGNING_REGISTRY}/ubi")
        return [self.succeeds(f"podman pull -q {signed}; podman rmi {signed}"), self.is_refused(f"podman pull -q {unsigned}", "no signature exists")]


class PodmanService(Engine):
    program = "podman --remote"


class Builder(Client):
    def content_of(self, name, builds):
        """Builds from an image with dockerd's BuildKit."""
        build = f"cd $(mktemp -d); printf 'FROM {name}\\nCOPY Dockerfile /\\n' >Dockerfile; DOCKER_BUILDKIT=1 docker build -q --pull -t built ."
        return self.identify(f"{build}; docker image inspect built | grep -A1 Layers", builds)


class Containerd(ImageClient):
    with_login = f"--user {USER}:{PASSWORD}"
    pull_command = "ctr image pull --snapshotter native --hosts-dir /etc/containerd/certs.d {login} {name} >/dev/null"
    digest_command = "ctr image ls name=={name}"
    remove_command = "ctr image rm --sync {name}"
    push_command = "ctr image import --snapshotter native {archive}; ctr image push --hosts-dir /etc/containerd/certs.d {login} {name} >/dev/null"


class Go(Client):
    def new_module(self):
        module = self.world.modules.pop()
        self.public_names.append(f"{module}/")
        return module

    def content_of(self, name, builds):
        return self.identify(f"go mod download -json {name}", builds)

    def pull(self):
        return [self.succeeds(f"GOSUMDB=off go mod download {self.new_module()}@v1.0.0")]

    def pull_with_login(self):
        return [self.succeeds(f"go mod download {PRIVATE_MODULES}/m{unique()}@v1.0.0")]

    def pull_signed(self):
        """The checksum database signs the hashes of modules."""
        unlisted = f"example.org/m{unique()}"
        return [self.succeeds(f"go mod download {self.new_module()}@v1.0.0"), not self.succeeds(f"go mod download {unlisted}@v1.0.0")]

    def build(self):
        imports = f'import _ "{self.new_module()}"\\nimport _ "{PRIVATE_MODULES}/m{unique()}"'
        return [self.succeeds(f"cd $(mktemp -d); go mod init till; printf 'package till\\n{imports}\\n' >till.go; go mod tidy; go build")]
