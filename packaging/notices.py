#!/usr/bin/env python3
"""Prints the licence notices of the third-party code in the binary: notices.py TARGET

TARGET is a Rust target such as x86_64-unknown-linux-musl. The texts are the files that each
crate, and each npm package in the web console, ships. One whose licence is not in ACCEPTED is an error.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[1]

# Licences that a binary distribution satisfies by reproducing the notices.
ACCEPTED = {
    "0BSD", "Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "BSL-1.0", "CC0-1.0",
    "CDLA-Permissive-2.0", "ISC", "MIT", "MIT-0", "Unicode-3.0", "Unlicense", "Zlib",
}  # fmt: skip

# Crates whose manifest names a licence file instead of an SPDX expression.
LICENCES = {"webpki": "ISC"}

NOTICE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
MUSL_NOTICE = Path("/usr/share/doc/musl/copyright")


def output(*command: str) -> str:
    return subprocess.run(
        command, cwd=REPOSITORY, check=True, stdout=subprocess.PIPE, encoding="utf-8"
    ).stdout


def linked_crates(target: str) -> list[dict[str, Any]]:
    """The Cargo metadata of the third-party crates that are linked into the binary."""
    tree = output(
        "cargo", "tree", "--locked", "--package=nacre", f"--target={target}",
        "--edges=normal,no-proc-macro", "--prefix=none",
    )  # fmt: skip
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = output(
        "cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"
    )
    crates = [
        crate
        for crate in json.loads(metadata)["packages"]
        if crate["source"] and (crate["name"], f"v{crate['version']}") in linked
    ]
    return sorted(crates, key=lambda crate: (crate["name"], crate["version"]))


def console_packages() -> list[dict[str, str]]:
    """The npm packages in the console's bundle, as Vite listed them in the last Cargo build."""
    metadata = json.loads(output("cargo", "metadata", "--format-version=1", "--no-deps"))
    path = Path(metadata["target_directory"]) / "console/project/dist/licenses.json"
    if not path.exists():
        sys.exit(f"notices.py: {path} is missing: build the server with Node.js installed")
    packages: list[dict[str, str]] = json.loads(path.read_text(encoding="utf-8"))
    return packages


def is_accepted(expression: str) -> bool:
    """Evaluates an SPDX expression. Older crates write OR as a slash.

    >>> is_accepted("MIT/GPL-2.0"), is_accepted("(MIT OR GPL-2.0) AND ISC")
    (True, True)
    >>> is_accepted("MIT AND GPL-2.0"), is_accepted("(MIT OR ISC) AND (GPL-2.0 OR AGPL-3.0)")
    (False, False)
    """
    if group := re.search(r"\(([^()]*)\)", expression):
        value = "MIT" if is_accepted(group[1]) else "rejected"
        return is_accepted(expression.replace(group[0], value))
    return any(
        all(licence.strip() in ACCEPTED for licence in choice.split(" AND "))
        for choice in re.split(" OR |/", expression)
    )


def notice_files(directory: Path) -> list[Path]:
    """Includes subdirectories, which hold the notices of bundled C code."""
    return sorted(
        path
        for path in directory.rglob("*")
        if NOTICE_FILE.match(path.name) and path.suffix != ".rs" and path.is_file()
    )


def render(target: str) -> str:
    # Many crates ship identical files, so each distinct text is printed once.
    numbers: dict[str, int] = {}

    def cite_text(text: str) -> str:
        return f"[{numbers.setdefault(text.strip(), len(numbers) + 1)}]"

    def cite(path: Path) -> str:
        return cite_text(path.read_text(encoding="utf-8", errors="replace"))

    apache = cite(REPOSITORY / "LICENSE")
    lines = [
        "Third-party software in nacre. Numbers refer to the licence texts after the list.",
        "",
        "Rust standard library: MIT OR Apache-2.0",
        f"    Copyright The Rust Project Contributors; used under Apache-2.0 {apache}",
    ]
    if target.endswith("musl"):
        if not MUSL_NOTICE.exists():
            sys.exit(f"notices.py: {MUSL_NOTICE} is missing: install Debian's musl-tools")
        lines += ["musl: MIT", f"    copyright {cite(MUSL_NOTICE)}"]
    for crate in linked_crates(target):
        name = f"{crate['name']} {crate['version']}"
        licence = crate["license"] or LICENCES.get(crate["name"], "unknown")
        if not is_accepted(licence):
            sys.exit(f"notices.py: {name} has a licence that is not accepted: {licence}")
        lines.append(f"{name}: {licence}")
        directory = Path(crate["manifest_path"]).parent
        files = notice_files(directory)
        lines += [f"    {path.relative_to(directory)} {cite(path)}" for path in files]
        if not files:
            if "Apache-2.0" not in re.split(" OR | ?/ ?", licence):
                sys.exit(f"notices.py: {name} ships no text of its licence: {licence}")
            lines.append(f"    ships no licence file; used under Apache-2.0 {apache}")
    for package in console_packages():
        name = f"{package['name']} {package['version']} (npm)"
        licence = package.get("identifier", "unknown")
        if not is_accepted(licence):
            sys.exit(f"notices.py: {name} has a licence that is not accepted: {licence}")
        if not package.get("text"):
            sys.exit(f"notices.py: {name} ships no text of its licence: {licence}")
        lines += [f"{name}: {licence}", f"    LICENSE {cite_text(package['text'])}"]
    for text, number in numbers.items():
        lines += ["", f"{f' [{number}] ':=^80}", "", text]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.stdout.buffer.write(render(sys.argv[1]).encode())
