# SPDX-License-Identifier: Apache-2.0
"""Compares what two builds declare: declared.py OLD_TREE OLD_BUILD NEW_TREE NEW_BUILD SUBJECT

Prints each thing that the old build offers and the new one does not, and then exits with 1, unless
removed.list has that line.
test-declared prepares the working directory.
"""
import collections
import glob
import json
import math
import os
import re
import subprocess
import sys

PROGRAMS = ["lunfs", "lunvm", "lunvhd", "lunvm-web", "lunfsd", "mount.lunfs", "umount.fuse.lunfs", "mkfs.lunfs",
            "fsck.lunfs"]


class Build:
    def __init__(self, name, tree, folder):
        self.name, self.tree, self.folder = name, tree, folder

    def path(self, program):
        return f"{self.folder}/{program}"

    def run(self, words):
        return subprocess.run([self.path(words[0]), *words[1:]], stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, check=False)

    def output(self, *words):
        result = self.run(words)
        if result.returncode != 0:
            sys.exit(f"{self.name} build: {' '.join(words)}: {result.stderr}")
        return result.stdout

    def source(self, path):
        with open(f"{self.tree}/{path}", encoding="utf-8") as file:
            return file.read()


def require(what, count, least):
    """A comparison that has found next to nothing in the release would pass for the wrong reason."""
    print(f"{count} {what}")
    if count < least:
        sys.exit(f"expected at least {least} {what} in the release")


# --- command lines ---------------------------------------------------------------------------------

def options_in(help_text):
    """{"--name": placeholder of its value or ""}, also for aliases and letters."""
    section = help_text.partition("\nOptions:\n")[2].partition("\n\n")[0]
    labels = re.findall(r"^(?:  |      (?=--))((?:-[\w-]+, )*-[\w-]+)(?: (\S+))?", section, re.MULTILINE)
    return {name: value for names, value in labels for name in names.split(", ")}


def operand_range(command, help_text):
    usage = help_text.partition("\n")[0].split()[1 + len(command):]
    operands = [word for word in usage if word != "[OPTION...]"]
    most = math.inf if any("..." in word for word in operands) else len(operands)
    return sum(not word.startswith("[") for word in operands), most


def choices_in(placeholder):
    """The fixed words among the values: those of "low|high|N" are low and high."""
    words = re.sub(r"\[,\.\.\.\]|[\[\]]", "", placeholder).split("|")
    return {word for word in words if len(words) > 1 and not word.isupper()}


def value_kind(placeholder):
    return "no" if not placeholder else "an optional" if re.fullmatch(r"\[[^\[\]]*\]", placeholder) else "a"


def with_value(name, placeholder):
    return name if not placeholder else name + ("=x" if name.startswith("--") else "x")


def accepts(build, command, words):
    """The parser stops at --help, so nothing is run. An option that now takes a value may take the first one."""
    return build.run([*command, *words, "--help", "--help"]).returncode == 0


def refused_options(old, new, command, words):
    """One run tries them all, but for --help and --version, which end the parsing."""
    endings = {"--help", "--version"}
    batches = [sorted(set(words) - endings), *([word] for word in sorted(endings))]
    return [word for batch in batches if not accepts(new, command, batch)
            for word in batch if not accepts(new, command, [word]) and accepts(old, command, [word])]


def compare_command(old, new, command, old_help):
    result = new.run([*command, "--help"])
    if result.returncode != 0 or "SUBCOMMAND" in result.stdout.split()[:len(command) + 1]:  # its group's help
        yield "is no longer a command"
        return
    (old_least, old_most), (least, most) = operand_range(command, old_help), operand_range(command, result.stdout)
    if least > old_least or most < old_most:
        yield f"takes {least} to {most} operands, but {old_least} to {old_most} in the release"
    old_options, options = options_in(old_help), options_in(result.stdout)
    if refused := refused_options(old, new, command, (with_value(*option) for option in old_options.items())):
        yield "refuses " + " ".join(refused)
    for name, value in options.items():
        if name not in old_options:
            continue
        if value_kind(value) not in (value_kind(old_options[name]), "an optional"):
            yield f"{name} takes {value_kind(value)} value, unlike in the release"
        elif lost := choices_in(old_options[name]) - choices_in(value):
            yield f"{name} lacks the values {', '.join(sorted(lost))}"


def compare_command_lines(old, new):
    command_count = option_count = 0
    for program in PROGRAMS:
        commands = [(program, *line.removesuffix(" ...").split()[1:])
                    for line in old.output(program, "--generate=commands").splitlines()]
        helps = {command: old.output(*command, "--help") for command in commands}
        for group, text in list(helps.items()):
            for name, alias in re.findall(r"^  (\S+)  .*(?:\n {4}.*)*\(alias:\s+(\S+)\)", text, re.MULTILINE):
                helps[(*group, alias)] = helps[(*group, name)]
        for command, text in helps.items():
            command_count, option_count = command_count + 1, option_count + len(options_in(text))
            for difference in compare_command(old, new, command, text):
                yield f"{' '.join(command)}: {difference}"
    require("commands", command_count, 150)
    require("options", option_count, 900)


# --- mount options ---------------------------------------------------------------------------------

MOUNT_VALUES = ("0 1 64 65535 100ms 5s 5000ms 5min 1h 8M 4GiB unlimited auto on off async stderr syslog "
                "/dev/null").split()


def compare_mount_options(old, new):
    """The release's tables give the candidates, and its program says which of them are valid."""
    def is_valid(build, option):
        return build.run(["mount.lunfs", "lun", ".", "--fake", "-o", f"ro,{option}"]).returncode == 0

    tables = old.source("fs/protocol/mount_options.c") + old.source("fs/protocol/mount_options_foreign.c")
    tables = re.sub(r'"\s+"', "", tables)
    names = {name for row in re.findall(r'\{"([^"]+)"', tables) for name in row.split()}
    candidates = {name + "1" * name.endswith("=") for name in names}
    candidates |= {f"{name}={value}" for name in re.findall(r'\{"([^"]+)", set_\w+,', tables) for value in MOUNT_VALUES}
    valid = sorted(option for option in candidates if is_valid(old, option))
    require("mount options", len(valid), 150)
    yield from (f"mount option {option} is refused" for option in valid if not is_valid(new, option))


# --- the API ---------------------------------------------------------------------------------------

class Documents:
    """Compares two OpenAPI documents. tests/web/test-api checks that the service does what its document says."""

    def __init__(self, old, new):
        self.old, self.new = (json.loads(build.output("lunvm-web", "openapi")) for build in (old, new))

    @staticmethod
    def follow(document, value):
        while "$ref" in value:
            _, section, kind, name = value["$ref"].split("/")
            value = document[section][kind][name]
        return value

    @staticmethod
    def types_of(schema):
        types = schema.get("type", [])
        return {types} if isinstance(types, str) else set(types)

    def resolve(self, old, new):
        return self.follow(self.old, old), self.follow(self.new, new)

    def schemas(self, where, old, new, is_request):
        """A request must accept at least what it did. A reply must promise at least what it did."""
        old, new = self.resolve(old, new)
        if "anyOf" in old or "anyOf" in new:
            for choice in old.get("anyOf", [old]):
                yield from min((list(self.schemas(where, choice, other, is_request))
                                for other in new.get("anyOf", [new])), key=len)
            return
        old_types, types = self.types_of(old), self.types_of(new)
        if (types and not old_types <= types) if is_request else (old_types and not (types and types <= old_types)):
            yield f"{where} has the type {sorted(types)}, but {sorted(old_types)} in the release"
            yield from (f"{where}.{name} is missing" for name in old.get("properties", {}))
            return
        if "enum" in new and (lost := [value for value in old.get("enum", ["any"] * is_request)
                                       if value not in new["enum"]]):
            yield f"{where} lacks the values {lost}"
        old_required, required = set(old.get("required", [])), set(new.get("required", []))
        if is_request:
            yield from (f"{where}.{name} is now required" for name in sorted(required - old_required))
            for limit, sign in ("minimum", -1), ("maximum", 1), ("maxItems", 1), ("maxLength", 1):
                if limit in new and sign * new[limit] < sign * old.get(limit, sign * math.inf):
                    yield f"{where} has the narrower {limit} {new[limit]}"
        for name, schema in old.get("properties", {}).items():
            if name not in new.get("properties", {}):
                yield f"{where}.{name} is missing"
            elif not is_request and name in old_required - required:
                yield f"{where}.{name} is now optional"
            else:
                yield from self.schemas(f"{where}.{name}", schema, new["properties"][name], is_request)
        for part in "items", "additionalProperties":
            if isinstance(old.get(part), dict):
                yield from self.schemas(f"{where}[]", old[part], new.get(part) or {}, is_request)

    def bodies(self, where, old, new, is_request):
        old, new = self.resolve(old, new)
        if is_request and new.get("required") and not old.get("required"):
            yield f"{where} is now required"
        for media, content in old.get("content", {}).items():
            if media not in new.get("content", {}):
                yield f"{where} is no longer {media}"
            else:
                yield from self.schemas(where, content.get("schema", {}), new["content"][media].get("schema", {}),
                                        is_request)

    def parameters(self, old, new):
        old, new = ({(each["in"], each["name"]): each for each in (self.follow(document, one) for one in listed)}
                    for document, listed in ((self.old, old), (self.new, new)))
        for key in sorted({*old, *new}):
            if key not in new:
                yield f"parameter {key[1]} is missing"
            elif new[key].get("required") and not old.get(key, {}).get("required"):
                yield f"parameter {key[1]} is now required"
            elif key in old:
                yield from self.schemas(f"parameter {key[1]}", old[key]["schema"], new[key]["schema"], True)

    def operations(self, old, new):
        for member in "operationId", "x-role":  # a lower role would give old tokens more rights
            if old[member] != new[member]:
                yield f"{member} is {new[member]}, but {old[member]} in the release"
        yield from self.parameters(old["parameters"], new["parameters"])
        yield from self.bodies("request", old.get("requestBody", {}), new.get("requestBody", {}), True)
        for status, reply in old["responses"].items():
            if status not in new["responses"]:
                yield f"reply {status} is missing"
            else:
                yield from self.bodies("reply", reply, new["responses"][status], False)


def compare_api(old, new):
    documents = Documents(old, new)
    routes = [(path, method) for path, methods in documents.old["paths"].items() for method in methods]
    require("routes", len(routes), 90)
    found = collections.defaultdict(list)  # many routes share a schema
    for path, method in routes:
        operation = documents.new["paths"].get(path, {}).get(method)
        differences = documents.operations(documents.old["paths"][path][method], operation) if operation else ["gone"]
        for difference in dict.fromkeys(differences):
            found[difference].append(f"{method.upper()} {path}")
    yield from (f"{', '.join(where[:3])}: {difference}" for difference, where in found.items())
    for name in "Status", "Task", "Event":  # the data of /stream
        schema = {"$ref": f"#/components/schemas/{name}"}
        yield from documents.schemas(f"stream: {name}", schema, schema, False)
    for name, scheme in documents.old["components"]["securitySchemes"].items():
        now = documents.new["components"]["securitySchemes"].get(name, {})
        if any(now.get(member) != value for member, value in scheme.items() if member != "description"):
            yield f"the authentication by {name} has changed"


# --- names and numbers -----------------------------------------------------------------------------

def compare_metrics(old, new):
    """test-replayed compares the labels."""
    def metrics_of(build):
        return {tuple(line.split()[:2]) for program in ("lunfs", "lunvm")
                for line in build.output(program, "metrics", "--describe").splitlines()}

    require("metrics", len(metrics_of(old)), 45)
    yield from (f"the {kind} {name} is missing" for name, kind in sorted(metrics_of(old) - metrics_of(new)))


def compare_error_codes(old, new):
    def codes_of(build):
        return set(re.findall(r"^ERROR\((\w+), (\d+), (\w+),", build.source("base/errors.def"), re.MULTILINE))

    require("error codes", len(codes_of(old)), 70)
    yield from (f"LUNFS-{number} is no longer {name} with {errno}"
                for name, number, errno in sorted(codes_of(old) - codes_of(new)))


def compare_events(old, new):
    """Most events take a failure to provoke, so this only looks for their names in the programs."""
    def names_in(build, names):
        programs = b""
        machine_programs = filter(os.path.isfile, glob.glob(glob.escape(build.path("lunvm")) + "*"))
        for program in build.path("lunfs"), build.path("lunfsd"), *machine_programs:
            subprocess.run(["objcopy", "-O", "binary", "-j", ".rodata", program, "strings"], check=True)
            with open("strings", "rb") as file:
                programs += file.read()
        return {name for name in names if name.encode() + b"\0" in programs}

    page = old.source("docs/reference/metrics.md")
    kinds = page.partition("\n## Kinds")[2].partition("\n## ")[0]
    qmp = old.source("docs/reference/control-protocol.md").partition("\n### Events")[2]
    names = names_in(old, re.findall(r"`([a-z]+\.[a-z.-]+)`", kinds) + re.findall(r"`([A-Z_]+)`", qmp))
    require("events", len(names), 120)
    yield from (f"no program has the event {name}" for name in sorted(names - names_in(new, names)))


SUBJECTS = {"command-lines": compare_command_lines, "mount-options": compare_mount_options, "api": compare_api,
            "metrics": compare_metrics, "error-codes": compare_error_codes, "events": compare_events}


def main():
    old_tree, old_folder, new_tree, new_folder, subject = sys.argv[1:]
    new = Build("new", new_tree, new_folder)
    found = SUBJECTS[subject](Build("old", old_tree, old_folder), new)
    intended = new.source("tests/released/removed.list").splitlines()
    differences = [difference for difference in found if difference not in intended]
    for difference in differences:
        print(difference)
    sys.exit(1 if differences else 0)


if __name__ == "__main__":
    main()
