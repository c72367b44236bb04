"""On what and with what was measured."""

import hashlib
import mmap
import os
import platform
import re
import shutil
import subprocess

from .servers import program

VERSIONS = {
    "edgenode": ["version"], "nginx": ["-v"], "varnishd": ["-V"], "docker-registry": ["--version"], "wrk": ["--version"],
    "curl": ["--version"], "openssl": ["version"], "serf": ["version"], "casync": ["--version"], "restic": ["version"],
    "xdelta3": ["-V"], "zstd": ["--version"],
}


def processor():
    with open("/proc/cpuinfo") as cpuinfo:
        model = re.search(r"model name\s*: (.*)", cpuinfo.read())
    return model[1] if model else platform.machine()


def describe():
    """CPU, cores, memory, kernel, load now, and the version of every program that is there."""
    digest = None
    if path := shutil.which(os.environ.get("EDGENODE", "")):
        with open(path, "rb") as binary:
            digest = hashlib.file_digest(binary, "sha256").hexdigest()
    with open("/proc/meminfo") as meminfo:
        memory = int(re.search(r"MemTotal: *(\d+) kB", meminfo.read())[1]) / 1024 / 1024
    versions = {name: found for name, words in VERSIONS.items() if (found := _version(name, words))}
    try:
        import libtorrent
        versions["libtorrent"] = libtorrent.__version__
    except ImportError:
        pass
    return {"cpu": processor(), "binary": digest, "cores": os.cpu_count(), "memory": f"{memory:.0f} GiB",
            "kernel": platform.release(), "load": round(os.getloadavg()[0], 1), "versions": versions}


def take_memory(count):
    """Has a hypervisor give this machine so many bytes of memory. It takes back what is free for some seconds, and whoever
    writes there first waits for it page by page: a file then costs its writer up to three times as much. Take some times of
    what is needed, as the system does not begin with what it got last."""
    mmap.mmap(-1, count, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE).close()


def _version(name, words):
    path = os.environ.get("EDGENODE") if name == "edgenode" else program(name)
    if not path:
        return None
    done = subprocess.run([path, *words], capture_output=True, text=True, timeout=10)
    found = re.search(r"v?\d+\.\d+(\.\d+)*[-+~\w.]*", done.stdout + done.stderr)
    return found[0] if found else None
