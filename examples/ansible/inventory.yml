# The machines of docs/fleet/sites.md. The variables that start with vault_ come from an encrypted file.
all:
  vars:
    edgenode_package: edgenode.deb
    head_office_name: hq.corp.example
  children:
    head_office:
      hosts:
        hq.corp.example:
    nodes:
      hosts:
        oslo-1.corp.example: {site: shop-oslo, labels: [region=north]}
        oslo-2.corp.example: {site: shop-oslo, labels: [region=north]}
    # The machines that pull images or Go modules, each with one node of its site. A node can be a client too.
    clients:
      hosts:
        oslo-till.corp.example: {node: oslo-1.corp.example}
