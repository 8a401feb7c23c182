"""Every relative link of the manual leads to a file and heading that exist, and the index lists every page.

usage: links_test.py SOURCE_DIRECTORY
"""

import pathlib
import re
import sys


def prose(page):
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors(page):
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page):
    for target in re.findall(r"\]\((?!https?:)([^)]+)\)", prose(page)):
        path, _, anchor = target.partition("#")
        yield (page.parent / path).resolve() if path else page, anchor


root = pathlib.Path(sys.argv[1]).resolve()
index = root / "docs/README.md"
manual = sorted(index.parent.glob("*.md"))
others = [root / "README.md", root / "core/README.md", root / "tests/process/clients/scenarios/README.md"]
found = [(page, path, anchor) for page in manual + others for path, anchor in links(page)]
errors = [f"{page}: no {path} #{anchor}" for page, path, anchor in found if not path.exists() or (anchor and anchor not in anchors(path))]
errors += [f"{index} does not list {page.name}" for page in set(manual) - {index} - {path for path, _ in links(index)}]
assert found, "no links were found"
sys.exit("\n".join(errors) or None)
