"""Generates docs/reference/configuration.md: keys and defaults from `clew config`, descriptions from the doc
comments of the settings' types.

    python docs/reference.py BINARY          writes it
    python docs/reference.py BINARY --check  fails if it is not current
"""

import os
import pathlib
import re
import subprocess
import sys

import yaml

ROOT = pathlib.Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs" / "reference" / "configuration.md"

STRUCT = re.compile(r"((?:^ *///[^\n]*\n)*)(?:^#\[[^\n]*\]\n)*^pub(?:\(crate\))? struct (\w+) \{\n(.*?)^\}",
                    re.DOTALL | re.MULTILINE)
FIELD = re.compile(r"((?:^ *///[^\n]*\n)*)((?:^ *#\[[^\n]*\]\n)*)^ *pub(?:\(crate\))? (\w+): ([^\n]+),$",
                   re.MULTILINE)

KINDS = {"ByteSize": "size", "AutoBytes": "size or auto", "HumanDuration": "duration", "bool": "true or false", "String": "text",
         "Option<HumanDuration>": "duration", "Option<u32>": "whole number", "Option<bool>": "true or false",
         "Secret": "secret", "Vec<String>": "list of texts", "f64": "number",
         "BTreeMap<String, String>": "map", "BTreeMap<String, Secret>": "map of secrets"}

HEAD = """# Configuration

All settings and their defaults. This page is generated: `python docs/reference.py BINARY`.

Settings come from four sources. Later ones override earlier ones:

1. the defaults,
2. the YAML file given with `--config FILE`,
3. environment variables: `CLEW_` and the key in capitals, with `_` for `.`, such as `CLEW_INGESTER_FLUSH_AGE_MAX`,
4. `--set KEY=VALUE`, and the options for addresses and directories (`clew serve --help`).

`clew config` checks them and prints the result, with secrets hidden; `/status/config` shows those of a running
process. An unknown key or an invalid value is an error that names the key and where it was set. If the file sets a
key twice, the last one counts and Clew warns about it. Every file is UTF-8, or UTF-16 with a byte order mark.

In the values of the file and of `--set`, `${NAME}` and `${env:NAME}` stand for an environment variable, and
`${NAME:-default}` has a default for one that is unset or empty. Without a default, an unset variable is an error.
Write `$${` for the text `${`. Any other `$` stays as it is, as in `^a$` or `${1}`, and so do the values of variables.
The variables of the command line, such as `CLEW_URL` and `CLEW_TOKEN`, cannot be used here.

| type | examples |
|---|---|
| duration | `250ms`, `90s`, `1m30s`, `2h`, `30 days` |
| size | `64MiB`, `1Gi`, `500kB`, `1000` (bytes) |
| list | in YAML as usual; in a variable or with `--set`, separated by commas: `a:9095,b:9095` |
| map | in YAML as usual; in a variable or with `--set`: `a=1,b=2`, or `--set KEY.a=1`. Each source adds to the entries of earlier ones |
| true or false | `true`, `yes`, `on`, and their opposites |

A single node in production needs `data_dir` only. A cluster also needs `metastore.members`, `bucket.url`, and a name
and address for each node ([run a cluster](../operations/cluster.md)).
"""


def words(comment):
    return " ".join(line.strip().removeprefix("///").strip() for line in comment.splitlines()).strip()


def structs(path):
    found = {}
    for _, name, body in STRUCT.findall(path.read_text()):
        found[name] = {field: (words(told), kind) for told, _, field, kind in FIELD.findall(body)}
    return found


def settings_files():
    """The file of every struct of settings, by the name of the struct."""
    files = {}
    for place in ("services", "libs"):
        for path in sorted((ROOT / place).glob("**/src/**/*.rs")):
            for name in re.findall(r"^pub struct (\w*Config) \{", path.read_text(), re.MULTILINE):
                if files.setdefault(name, path) != path:
                    raise SystemExit(f"{name} is declared in {files[name]} and in {path}")
    return files


def documented():
    """What every key means: key -> (words, type)."""
    out = {}
    files = settings_files()

    def walk(name, prefix):
        for field, (told, kind) in structs(files[name])[name].items():
            key = f"{prefix}{field}"
            below = kind.split("::")[-1]
            if below in files:
                walk(below, f"{key}.")
            else:
                out[key] = (told, kind)

    walk("Config", "")
    return out


def leaves(tree, prefix=""):
    for key, value in tree.items():
        if isinstance(value, dict) and value:
            yield from leaves(value, f"{prefix}{key}.")
        else:
            yield f"{prefix}{key}", value


def page(binary):
    env = {key: value for key, value in os.environ.items() if not key.startswith("CLEW_")}
    done = subprocess.run([binary, "config"], capture_output=True, text=True, check=True, env=env)
    known = documented()
    lines, section = [HEAD], None
    for key, default in leaves(yaml.safe_load(done.stdout)):
        if key not in known or not known[key][0]:
            raise SystemExit(f"{key} has no doc comment")
        told, kind = known[key]
        top = key.split(".")[0] if "." in key else ""
        if top != section:
            section = top
            lines.append(f"\n## {top or 'The process'}\n\n| key | default | type | description |\n|---|---|---|---|")
        kind = KINDS.get(kind, "whole number" if re.fullmatch(r"[iu](size|\d+)", kind) else "word")
        if isinstance(default, list):
            kind = "list"
            default = "[" + ", ".join(map(str, default)) + "]"
        if default in ({}, None):
            default = ""
        shown = {True: "true", False: "false"}.get(default, default) if isinstance(default, bool) else default
        shown = f"`{shown}`" if shown != "" else "empty"
        cell = told.replace("|", "\\|")
        lines.append(f"| `{key}` | {shown} | {kind} | {cell} |")
    return "\n".join(lines) + "\n"


def main():
    binary = sys.argv[1]
    text = page(binary)
    if "--check" in sys.argv:
        if not PAGE.exists() or PAGE.read_text() != text:
            raise SystemExit(f"docs/reference/configuration.md is out of date: run python docs/reference.py {binary}")
    else:
        PAGE.write_text(text)


if __name__ == "__main__":
    main()
