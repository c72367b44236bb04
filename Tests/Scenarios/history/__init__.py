"""The history checker for hosted content (Tests/README.md, "The history checker")."""
