"""The driver side of test/support/driver.mjs: reads one JSON line per command and writes one line in response."""

import json
import sys


def serve(handle):
    """Calls `handle(name, args)` for each input line until stdin ends."""
    for line in sys.stdin:
        name, args = json.loads(line)
        try:
            response = {"result": handle(name, args)}
        except Exception as error:
            response = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(response), flush=True)


def make_handler(commands, open_member, begin_numbers):
    """Builds the handler for `serve` from the commands in `commands`, plus the stateful ones for members and numbers."""
    members, numbers = {}, None

    def handle(name, args):
        nonlocal numbers
        if name == "join":
            member = args.pop("member")
            members[member] = open_member(**args)
        elif name == "member":
            return members[args["member"]].state()
        elif name == "leave":
            members[args["member"]].leave()
        elif name == "begin":
            numbers = begin_numbers(**args)
        elif name == "acked":
            return numbers.acked()
        elif name == "end":
            return numbers.end()
        else:
            return commands[name](**args)

    return handle


def text(data):
    return None if data is None else data.decode()


def data(text):
    return None if text is None else text.encode()


def record(offset, timestamp, key, value, headers):
    named = [[name, text(each)] for name, each in headers or []]
    return {"offset": offset, "timestamp": timestamp, "key": text(key), "value": text(value), "headers": named}
