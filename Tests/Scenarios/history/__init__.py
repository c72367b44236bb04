"""The history checker for hosted content (docs/testing.md, "The history checker")."""
