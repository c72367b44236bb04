"""The names of the fleet's sites, machines, rollouts and images."""

OFFICE = "hq"
# The site of each node. The nodes of shop-oslo share a LAN, and shop-bergen reaches only the node of region.
NODES = {"oslo-1": "shop-oslo", "oslo-2": "shop-oslo", "region-1": "region", "bergen-1": "shop-bergen"}
CLIENT_NODE = "till-1"
MACHINES = NODES | {CLIENT_NODE: "shop-oslo"}
# The first value of each site's label `ring`.
RINGS = {"shop-oslo": "early", "region": "late", "shop-bergen": "late"}
SITES = list(RINGS)
NEIGHBORS = ["oslo-1", "oslo-2"]

# The head office hosts the first image, and the company's registry has the others.
APP_TAG = "site/till:stable"
POS_TAG = "registry.test/retail/pos:stable"
SHARED_TAG = "registry.test/retail/redis:7"
COMPANY_TAGS = [POS_TAG, SHARED_TAG]

# The rollout that has a program, and the machines that run it.
RUN = "till"
RUNNERS = [CLIENT_NODE, "bergen-1"]
# Each rollout has this tag, and most revisions have SHARED_TAG too.
MAIN_TAGS = {RUN: APP_TAG, "early": POS_TAG, "late": POS_TAG}
TARGETS = {RUN: "*", "early": "ring=early", "late": "ring=late"}
ROLLOUTS = list(MAIN_TAGS)


def nodes_of(site):
    return [name for name in NODES if NODES[name] == site]


def runners_of(site):
    return [name for name in RUNNERS if MACHINES[name] == site]
