"""The pages of the manual, and the code and commands in them."""

import re
import textwrap

from chart import ROOT

PAGES = sorted([*(ROOT / "docs").rglob("*.md"), ROOT / "README.md", ROOT / "CONTRIBUTING.md",
                ROOT / "CHANGELOG.md", ROOT / "helm" / "clew" / "README.md", ROOT / "loadtest" / "README.md"])


def blocks(page, language):
    found = re.findall(rf"^( *)```{language}\n(.*?)^\1```", page.read_text(), re.DOTALL | re.MULTILINE)
    return [textwrap.dedent(block) for _, block in found]


def commands(page):
    """Lines of shell blocks, continued ones together, here-documents left out."""
    for block in blocks(page, "sh"):
        block = re.sub(r"<<'(\w+)'\n.*?^\1$", "", block, flags=re.DOTALL | re.MULTILINE)
        for line in block.replace("\\\n", " ").splitlines():
            if re.match(r"^([A-Z_]+=\S+ )*(clew|make|helm|kubectl) ", line):
                yield line
