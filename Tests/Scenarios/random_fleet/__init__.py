"""Seeded commands and faults on a fleet of real nodes (Tests/README.md, "The random fleet")."""
