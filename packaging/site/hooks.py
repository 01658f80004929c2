"""Hooks of MkDocs, which let it build a site from pages that are written for GitHub."""

import posixpath
import re
from pathlib import Path
from typing import Any

LINK: re.Pattern[str] = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?P<path>[^)#:\s]+)\)")
LIST_MARKER: re.Pattern[str] = re.compile(r"(-|\d+\.) ")
PROJECT_PAGES: list[dict[str, str]] = [
    {"Changelog": "CHANGELOG.md"},
    {"Example manifests": "EXAMPLES.md"},
    {"The conformance report": "conformance/REPORT.md"},
    {"Contributing": "CONTRIBUTING.md"},
    {"Report a vulnerability": "SECURITY.md"},
]


def on_config(config: Any) -> None:
    """Takes the navigation from the tables of the manual's index."""
    index: str = Path(config.docs_dir, "docs/README.md").read_text(encoding="utf-8")

    config.nav = [{"Overview": "README.md"}, {"All pages": "docs/README.md"}]
    for part in index.split("\n## ")[1:]:
        title, _, table = part.partition("\n")
        pages = [{link["text"]: posixpath.normpath(f"docs/{link['path']}")} for link in LINK.finditer(table)]
        config.nav.append({title: pages})
    config.nav.append({"Project": PROJECT_PAGES})

    # The page for a missing address would need to know the site's own address.
    config.theme.static_templates.discard("404.html")


def with_wide_lists(markdown: str) -> str:
    """Indents the content of list items by four spaces, and sets the items apart, as Python-Markdown requires."""
    lines: list[str] = []
    indent: str = ""
    is_code: bool = False

    for line in markdown.splitlines():
        marker = LIST_MARKER.match(line)
        if marker and not is_code:
            indent = " " * marker.end()
            lines.append("")
        elif indent and line.startswith(indent):
            line = "    " + line.removeprefix(indent)
        elif line:
            indent = ""

        if line.lstrip().startswith("```"):
            is_code = not is_code
        lines.append(line)

    return "\n".join(lines)


def from_docc(markdown: str, directory: Path) -> str:
    """Turns DocC's links to articles into Markdown's. The site has no pages for symbols, so those become code."""

    def link(article: re.Match[str]) -> str:
        heading: str = (directory / f"{article[1]}.md").read_text(encoding="utf-8").partition("\n")[0]
        return f"[{heading.removeprefix('# ')}]({article[1]}.md)"

    markdown = markdown.partition("\n## Topics\n")[0]
    markdown = re.sub(r"^# ``(\w+)``", r"# The Swift library \1", markdown)
    markdown = re.sub(r"(?<!`)``([^`\s]+)``", lambda symbol: f"`{symbol[1].replace('/', '.')}`", markdown)
    return re.sub(r"<doc:(\w+)>", link, markdown)


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    def unlink_directory(link: re.Match[str]) -> str:
        """A static site has no page for a directory."""
        if (Path(page.file.abs_src_path).parent / link["path"]).is_dir():
            return link["text"]
        return link[0]

    if page.file.src_uri.startswith("library/"):
        markdown = from_docc(markdown, Path(page.file.abs_src_path).parent)
    return with_wide_lists(LINK.sub(unlink_directory, markdown))


def on_page_content(html: str, **_: Any) -> str:
    """GitHub needs a backslash before a bar in a table's code, and does not show it."""
    return re.sub(r"<td.*</td>", lambda cell: cell[0].replace("\\|", "|"), html)


def on_post_build(config: Any) -> None:
    """Turns the search index into a script, because a page that is opened as a file may not fetch JSON."""
    index: Path = Path(config.site_dir, "search/search_index.json")
    index.with_suffix(".js").write_bytes(b"const searchIndex = " + index.read_bytes() + b";\n")
    index.unlink()
