"""Compares the crate `schema` with Java Avro and with protoc, on generated schemas and records.

    python3 tests/schemas/compare.py [avro] [protobuf] [--seed N] [--count N]

It needs a JDK and Maven, and fetches both references from Maven Central into target/xtask/schemas. It prints what it has
compared and the first differences, and fails if there is any.
"""

import argparse
import base64
import collections
import decimal
import json
import pathlib
import platform
import random
import subprocess
import sys
import tempfile
import zipfile

import avro_cases
import protobuf_cases

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LIBRARIES = ROOT / "target/xtask/schemas/lib"


class Tally:
    def __init__(self):
        self.counts, self.differences = collections.Counter(), collections.Counter()

    def same(self, what, ours, theirs, case):
        self.counts[what] += 1
        if ours != theirs:
            self.differences[what] += 1
            if self.differences[what] <= 2:
                print(f"DIFFERENT: {what}\n  case:   {case}\n  ours:   {ours}\n  theirs: {theirs}\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("formats", nargs="*", help="avro, protobuf, or by default both")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=5000, help="pairs of Avro schemas; a twentieth as many .proto files")
    parser.add_argument("--answers", help="the example `answers`, if it is built already")
    arguments = parser.parse_args()
    answers = arguments.answers or build()
    fetch()
    tally = Tally()
    for name in arguments.formats or ["avro", "protobuf"]:
        {"avro": avro, "protobuf": protobuf}[name](tally, [answers], random.Random(arguments.seed), arguments.count)
    for what, count in tally.counts.items():
        print(f"{count:7}  {what}: {tally.differences[what]} different")
    sys.exit(1 if tally.differences else 0)


def build():
    subprocess.run(["cargo", "build", "--package", "chronik-schema", "--example", "answers"], cwd=ROOT, check=True)
    return ROOT / "target/debug/examples/answers"


def fetch():
    if not any(LIBRARIES.glob("protoc-*")):
        machine = {"aarch64": "aarch_64"}.get(platform.machine(), platform.machine())
        properties = [f"-Dprotoc.platform=linux-{machine}", f"-DoutputDirectory={LIBRARIES}"]
        subprocess.run(["mvn", "-q", "-B", "-f", HERE / "pom.xml", *properties, "dependency:copy-dependencies"], check=True)


def run(command, data=b"", cwd=None):
    done = subprocess.run(command, input=data, capture_output=True, cwd=cwd, check=False)
    if done.returncode:
        sys.exit(f"{command[0]} failed: {done.stderr.decode()[-2000:]}")
    return done.stdout


def ask(command, questions):
    return [json.loads(line) for line in run(command, "\n".join(map(json.dumps, questions)).encode()).splitlines()]


def avro(tally, ours, source, count):
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{LIBRARIES}/*", HERE / "AvroAnswers.java"]
    questions = []
    for _ in range(count // 2):
        references, first, second = avro_cases.pair(source)
        for reader, writer in [(first, second), (second, first)]:
            questions.append({"format": "AVRO", "references": references, "schema": reader, "writer": writer})
    for question, mine, theirs in zip(questions, ask(ours, questions), ask(java, questions), strict=True):
        if "error" in mine or "error" in theirs:
            tally.same("Avro pairs with an invalid schema", "error" in mine, "error" in theirs, (question, mine, theirs))
            continue
        tally.same("Avro texts", mine["text"], theirs["text"], question)
        if theirs["reasons"][:1] == [["EXCEPTION", ""]] and not mine["reasons"]:
            # Java throws if a field's aliases match two fields, even in a union's branch that has another name and is never read.
            tally.counts["Avro pairs that are accepted here, and for which Java has no verdict"] += 1
            continue
        verdict = "incompatible" if theirs["reasons"] else "compatible"
        tally.same(f"Avro pairs that are {verdict}", bool(mine["reasons"]), bool(theirs["reasons"]), question)
        if theirs["reasons"] and theirs["reasons"][0][0] != "EXCEPTION":
            tally.same("Avro lists of reasons", mine["reasons"], theirs["reasons"], question)
    avro_records(tally, ours, java, [avro_cases.record(source) for _ in range(count // 5)])


def avro_records(tally, ours, java, cases):
    written = ask(java, [{"schema": schema, "encode": json.dumps(value)} for schema, value, _, _ in cases])
    questions = [
        {"format": "AVRO", "schema": schema, "encode": json.dumps(given), "decode": theirs.get("encoded")}
        for (schema, _, given, _), theirs in zip(cases, written, strict=True)
    ]
    for case, mine, theirs in zip(cases, ask(ours, questions), written, strict=True):
        tally.same("Avro records encoded", mine.get("encoded", mine), theirs.get("encoded", theirs), case)
        decoded = json.loads(mine.get("decoded", "null"), parse_float=decimal.Decimal, object_hook=fields_of)
        tally.same("Avro records decoded", decoded, case[3], case)
        tally.same("Avro records decoded and encoded again", mine.get("survives"), True, case)


def fields_of(record):
    """Leaves out the name of a union's branch, which encoding the record again checks."""
    return {key: value for key, value in record.items() if key != "@type"}


def protobuf(tally, ours, source, count):
    files = [protobuf_cases.File(source, source.choice([f"p{index}", f"p{index}.A"])) for index in range(count // 20)]
    base = {"format": "PROTOBUF", "references": [["options.proto", protobuf_cases.OPTIONS_FILE]]}
    with tempfile.TemporaryDirectory() as folder:
        protoc = Protoc(pathlib.Path(folder))
        protobuf_builtins(tally, ours, protoc)
        answers = ask(ours, [{**base, "schema": file.text} for file in files])
        for file, mine in zip(files, answers, strict=True):
            tally.same("Protobuf files accepted", mine.get("error"), None, file.text)
        if tally.differences["Protobuf files accepted"]:
            return
        compiled = protoc.compile([file.text for file in files])
        expected = protoc.describe(compiled)
        for what, descriptors in [
            ("Protobuf descriptors", [base64.b64decode(mine["serialized"]) for mine in answers]),
            ("Protobuf texts, compiled by protoc", protoc.compile([mine["text"] for mine in answers])),
        ]:
            for file, mine, theirs in zip(files, protoc.describe(descriptors), expected, strict=True):
                tally.same(what, sorted(mine - theirs), sorted(theirs - mine), file.text)
        from_protoc = ask(ours, [{**base, "schema": base64.b64encode(descriptor).decode()} for descriptor in compiled])
        from_text = ask(ours, [{**base, "schema": mine["text"]} for mine in answers])
        for file, mine, first, second in zip(files, answers, from_protoc, from_text, strict=True):
            tally.same("Protobuf texts, printed from protoc's descriptor", first.get("with_maps", first), mine["text"], file.text)
            tally.same("Protobuf texts, parsed and printed again", second.get("text", second), mine["text"], file.text)
        # The records are written with the normalized text, and read with the original one.
        protoc.compile([mine["normalized"] for mine in answers])
        protobuf_records(tally, ours, protoc, base, files)


def protobuf_records(tally, ours, protoc, base, files):
    questions, values = [], []
    for index, file in enumerate(files):
        position = file.random.randrange(len(file.messages))
        message = file.messages[position]
        text, value = file.record(message)
        payload = protoc.run([f"--encode={message.name}", f"f{index}.proto"], text.encode())
        record = base64.b64encode(bytes([2, 2 * position] if position else [0]) + payload).decode()
        questions.append({**base, "schema": file.text, "message": message.name, "encode": json.dumps(value), "decode": record})
        values.append(value)
    for question, value, mine in zip(questions, values, ask(ours, questions), strict=True):
        tally.same("Protobuf records encoded", mine.get("encoded", mine), question["decode"], question)
        tally.same("Protobuf records decoded", json.loads(mine.get("decoded", "null")), value, question)
        tally.same("Protobuf records decoded and encoded again", mine.get("survives"), True, question)


def protobuf_builtins(tally, ours, protoc):
    """Encodes each field of Google's `google/type` messages with the built-in files, and with the real ones."""
    for path in sorted((protoc.folder / "google/type").glob("*.proto")):
        name = f"google/type/{path.name}"
        protoc.run(["-o", "set", name])
        [descriptor] = split_set((protoc.folder / "set").read_bytes())
        [facts] = protoc.describe([descriptor])
        real = [[name, path.read_text()]]
        for type_name, value in samples(facts):
            schema = f'syntax = "proto3"; import "{name}"; message M {{ google.type.{type_name} value = 1; }}'
            question = {"format": "PROTOBUF", "schema": schema, "encode": json.dumps({"value": value})}
            mine, theirs = ask(ours, [question, {**question, "references": real}])
            tally.same("fields and values of google/type", mine.get("encoded", mine), theirs["encoded"], question)


def samples(facts):
    """Yields a type and a value for each field and enum value of the outermost types."""
    special = {"FloatValue": 1.5, "Duration": "1s", "Timestamp": "2000-01-01T00:00:00Z"}
    values = {"TYPE_STRING": "s", "TYPE_INT32": -3, "TYPE_INT64": -(2**40), "TYPE_FLOAT": 1.5, "TYPE_DOUBLE": 1.5}
    attributes = {(path, key): value for path, key, value in facts}
    for path in sorted(path for path, key, _ in facts if len(path) == 2 and key == "number"):
        (_, type_name), (kind, name) = path
        value = values.get(attributes.get((path, "type")), special.get(attributes.get((path, "type_name"), "").split(".")[-1], {}))
        yield type_name, name if kind == "value" else {name: [value] if attributes[path, "label"] == "LABEL_REPEATED" else value}


class Protoc:
    def __init__(self, folder):
        self.folder, [self.program] = folder, LIBRARIES.glob("protoc-*")
        self.program.chmod(0o755)
        for jar in LIBRARIES.glob("proto*.jar"):
            with zipfile.ZipFile(jar) as archive:
                archive.extractall(folder, [name for name in archive.namelist() if name.endswith(".proto")])
        (folder / "options.proto").write_text(protobuf_cases.OPTIONS_FILE)

    def run(self, arguments, data=b""):
        return run([self.program, "-I.", *arguments], data, self.folder)

    def compile(self, texts):
        """Returns the descriptor of each text. The texts stay in the folder, as f0.proto and so on."""
        names = [f"f{index}.proto" for index in range(len(texts))]
        for name, text in zip(names, texts, strict=True):
            (self.folder / name).write_text(text)
        self.run(["-o", "set", *names])
        return split_set((self.folder / "set").read_bytes())

    def describe(self, descriptors):
        """Returns the facts of each descriptor, as protoc decodes it."""
        data = b"".join(b"\n" + varint(len(descriptor)) + descriptor for descriptor in descriptors)
        text = self.run(["--decode=google.protobuf.FileDescriptorSet", "options.proto"], data).decode()
        return [set(facts_of(file, ())) for _, file in parse_text(iter(text.splitlines()))]


def parse_text(lines):
    members = []
    for line in map(str.strip, lines):
        if line == "}":
            break
        key, is_scalar, value = line.partition(": ")
        members.append((key, value.removeprefix('"').removesuffix('"')) if is_scalar else (line[:-2], parse_text(lines)))
    return members


def facts_of(members, path):
    """Yields path, key and value. All orders count, except that of fields: the printer moves oneofs behind the others."""
    positions = collections.Counter()
    for key, value in members:
        positions[key] += 1
        if isinstance(value, list):
            inner = (*path, (key, dict(value).get("name", positions[key])))
            yield from facts_of(value, inner)
            if key not in ("field", "options"):
                yield inner, "position", str(positions[key])
        elif path or key != "name":
            yield path, key if positions[key] == 1 else f"{key} {positions[key]}", value


def split_set(data):
    """Returns the files of a FileDescriptorSet."""
    files, offset = [], 0
    while offset < len(data):
        end = next(index for index in range(offset + 1, len(data)) if data[index] < 0x80) + 1
        length = sum((byte & 0x7F) << (7 * index) for index, byte in enumerate(data[offset + 1 : end]))
        files.append(data[end : end + length])
        offset = end + length
    return files


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


if __name__ == "__main__":
    main()
