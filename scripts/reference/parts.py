"""The three parts of the manual. Each has its own generated pages."""

import posixpath
import re
from enum import Enum

from .markdown import title


class Part(Enum):
    """The value is the directory of the part's reference."""

    CACHE = "docs/reference"
    HOSTING = "docs/hosting/reference"
    FLEET = "docs/fleet/reference"

    def opening(self, subject: str, source: str) -> list[str]:
        """Returns the first blocks of the page `subject`. Those of a higher part refer to the cache's page."""
        if self is Part.CACHE:
            return [title(subject.capitalize(), source)]
        owner = "hosting" if self is Part.HOSTING else "the fleet"
        page = f"[{subject} of the cache](/{Part.CACHE.value}/{subject}.md)"
        return [title(f"{subject.capitalize()} of {owner}", source), f"This page adds to the {page}, and uses the same notation."]

    def with_relative_links(self, text: str) -> str:
        """Converts the links that begin with a slash, which stands for the root of the checkout."""
        return re.sub(r"\]\(/([^)]+)\)", lambda link: f"]({posixpath.relpath(link[1], self.value)})", text)


def part_of(name: str, patterns: dict[Part, str]) -> Part:
    """Returns the first part whose pattern matches the whole name, or else the cache."""
    return next((part for part, pattern in patterns.items() if re.fullmatch(pattern, name)), Part.CACHE)
