"""Builds the manual with mdBook, and checks the links of the result.

    build.py REPOSITORY DESTINATION

The pages link to examples and to other files outside docs/, and mdBook takes only one folder. So the pages and all that they link to are
copied into a temporary folder, in the layout of the repository.
"""

import html
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

SUMMARY = Path("docs/SUMMARY.md")
LINK = re.compile(r"\]\(([^)\s#:]+)(?:#[^)\s]*)?\)")


class BookError(Exception):
    """A mistake in the manual."""


def resolve(page: Path, target: str) -> Path:
    return Path(os.path.normpath(page.parent / target))


def links(root: Path, page: Path) -> list[Path]:
    """The files and folders to which a page links. What only looks like a link, as in an example, leads to none."""
    targets = [resolve(page, target) for target in LINK.findall((root / page).read_text())]
    return [target for target in targets if (root / target).exists()]


def copy_folder(root: Path, folder: Path, source: Path) -> Iterator[Path]:
    """Writes a list of the files in a folder, and yields them."""
    files = sorted(path.name for path in (root / folder).iterdir() if path.is_file() and not path.name.startswith("."))
    rows = [f'<li><a href="{html.escape(re.sub(r"[.]md$", ".html", name))}">{html.escape(name)}</a></li>' for name in files]

    (source / folder).mkdir(parents=True, exist_ok=True)
    (source / folder / "index.html").write_text(f"<!doctype html><meta charset=utf-8><h1>{folder}</h1><ul>{''.join(rows)}</ul>")
    yield from (folder / name for name in files)


def stage(root: Path, source: Path) -> None:
    listed = links(root, SUMMARY)
    unlisted = sorted({page.relative_to(root) for page in root.glob("docs/**/*.md")} - {SUMMARY, *listed})
    if unlisted:
        raise BookError(f"{SUMMARY} lacks {', '.join(map(str, unlisted))}")

    seen = {SUMMARY}
    pending = list(listed)
    while pending:
        path = pending.pop()
        if path in seen:
            continue
        seen.add(path)

        if (root / path).is_dir():
            pending.extend(copy_folder(root, path, source))
            continue
        (source / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(root / path, source / path)
        if path.suffix == ".md":
            pending.extend(links(root, path))

    # The README links to the table of contents, which mdBook itself shows only in its sidebar.
    summary = (root / SUMMARY).read_text()
    (source / SUMMARY).write_text(summary)
    others = sorted(path for path in seen - set(listed) if path.suffix == ".md")
    summary = LINK.sub(lambda link: f"]({resolve(SUMMARY, link[1])})", summary)
    summary += "\n# Files of the repository\n\n" + "".join(f"* [{path}]({path})\n" for path in others)
    (source / "SUMMARY.md").write_text(summary)


def broken_links(site: Path) -> Iterator[str]:
    texts = {page.relative_to(site): page.read_text() for page in site.rglob("*.html")}

    for page, text in texts.items():
        for target, anchor in re.findall(r'<(?:a|img)\b[^>]*\b(?:href|src)="([^"#:]*)(?:#([^"]*))?"', text):
            file = resolve(page, unquote(target)) if target else page
            if not (site / file).exists() or (anchor and f'id="{anchor}"' not in texts.get(file, "")):
                yield f"{page}: {target}#{anchor}".removesuffix("#")


def build(root: Path, site: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        stage(root, Path(folder, "src"))
        shutil.copyfile(Path(__file__).with_name("book.toml"), Path(folder, "book.toml"))
        subprocess.run(["mdbook", "build", folder, "--dest-dir", str(site)], check=True, timeout=600)

    broken = sorted(set(broken_links(site)))
    if broken:
        raise BookError("these links lead to no file or heading:\n" + "\n".join(broken))


if __name__ == "__main__":
    try:
        build(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve())
    except (BookError, subprocess.SubprocessError) as error:
        sys.exit(f"error: {error}")
