"""MkDocs hooks that give the site the repository's layout, so that each link works both on GitHub and in the site.

The site holds the manual's pages and everything that those pages link to. A linked folder becomes a list of its files, and a
linked source file becomes a page with one code block. The navigation comes from docs/README.md.
"""

import os
import re
from collections import Counter
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel

PAGES = ("*.md", "docs/**/*.md", "runbooks/*.md")
INDEX = "docs/README.md"
COPIED_SUFFIXES = {".jpg", ".json", ".png", ".svg"}
LINK_TARGET = re.compile(r"(?<=\]\()[^)\s#:]+(?=[)#])")
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n"


def root_of(config: MkDocsConfig) -> Path:
    return Path(config.config_file_path).resolve().parent


def on_config(config: MkDocsConfig) -> None:
    """Each `## Section` of the index lists pages as `* [Title](path)`. All runbooks follow the runbooks' own index."""
    root = root_of(config)
    runbooks = ["runbooks/README.md"]
    runbooks += sorted({f"runbooks/{path.name}" for path in root.glob("runbooks/*.md")} - set(runbooks))
    listed = {"README.md", INDEX, *runbooks}
    config.nav = [{"Overview": "README.md"}, {"Contents": INDEX}]
    for section in re.split(r"^## ", (root / INDEX).read_text(), flags=re.MULTILINE)[1:]:
        entries = []
        for title, target in re.findall(r"^ *\* \[(.+?)\]\(([^)#:]+)[)#]", section, re.MULTILINE):
            name = os.path.relpath(place_in_site(root / "docs" / target), root)
            if name not in listed:
                listed.add(name)
                entries.append({title.replace("`", ""): name})
        if entries:
            config.nav.append({section.splitlines()[0]: entries})
        if runbooks and "](../runbooks" in section:
            config.nav.append({"Runbooks": runbooks})
            runbooks = []
    if runbooks:
        config.nav.append({"Runbooks": runbooks})


def place_in_site(path: Path) -> Path:
    """The file that stands for `path` in the site, for example `values.yaml.md` for `values.yaml`."""
    if path.is_dir():
        return path / "README.md"
    return path if path.suffix in {".md", *COPIED_SUFFIXES} else path.with_name(f"{path.name}.md")


def markdown_of(path: Path, root: Path) -> str:
    if place_in_site(path).exists():
        return place_in_site(path).read_text()
    heading = f"{NOT_SEARCHED}# `{path.relative_to(root)}`\n\n"
    if path.is_dir():
        names = sorted(one.name for one in path.iterdir() if not one.name.startswith((".", "__pycache__")))
        return heading + "".join(f"* [`{name}`]({name})\n" for name in names)
    return f"{heading}`````{path.suffix[1:]}\n{path.read_text()}\n`````\n"


def follow_links(markdown: str, folder: Path, root: Path) -> tuple[str, list[Path]]:
    """Point the links at their places in the site, and return their targets. A broken link stays, for MkDocs to report."""
    targets = []

    def replace(link: re.Match[str]) -> str:
        target = (folder / link[0]).resolve()
        if not (target.exists() and target.is_relative_to(root)):
            return link[0]
        targets.append(target)
        return os.path.relpath(place_in_site(target), folder)

    return LINK_TARGET.sub(replace, markdown), targets


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Keep the theme's files, and add the pages and their links' targets under their paths in the repository."""
    root = root_of(config)
    site = Files(file for file in files if file.src_dir != config.docs_dir)
    pages = sorted(path for pattern in PAGES for path in root.glob(pattern))
    pending = list(pages)
    while pending:
        path = pending.pop()
        place = place_in_site(path)
        name = str(place.relative_to(root))
        if name in site.src_uris:
            continue
        if place.suffix == ".md":
            content, targets = follow_links(markdown_of(path, root), place.parent, root)
            pending += targets
        else:
            content = path.read_bytes()
        inclusion = InclusionLevel.INCLUDED if place in pages else InclusionLevel.NOT_IN_NAV
        site.append(File.generated(config, name, content=content, inclusion=inclusion))
    return site


def on_page_markdown(markdown: str, config: MkDocsConfig, **_: object) -> None:
    """Give the page's headings GitHub's anchors. For example, a second "Limits" becomes `limits-1`."""
    seen: Counter[str] = Counter()

    def slugify(heading: str, separator: str) -> str:
        slug = re.sub(r"[^\w\- ]", "", heading).lower().replace(" ", separator)
        seen[slug] += 1
        return slug if seen[slug] == 1 else f"{slug}-{seen[slug] - 1}"

    config.mdx_configs["toc"]["slugify"] = slugify
