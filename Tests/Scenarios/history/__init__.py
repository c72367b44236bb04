"""The history checker for hosted content (docs/internals/testing.md, "The history checker")."""
