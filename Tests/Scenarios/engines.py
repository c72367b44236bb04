"""A `Machine` on which docker and podman build and run large images."""

from machines import Machine

# The default of the machines, vfs, would copy a whole image for each layer and container.
SET_UP = """
mount --mkdir -t tmpfs none /var/lib/docker && mount --mkdir -t tmpfs none /var/lib/containers
sed -i s/vfs/overlay2/ /etc/docker/daemon.json
printf '[containers]\\nnetns = "host"\\ncgroups = "disabled"\\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\\n' >/etc/containers/containers.conf
systemctl start docker
"""


def engine_machine(case, name, **options):
    machine = Machine(case, name, **options)
    machine.run(SET_UP)
    return machine
