"""The driver side of test/conformance/driver.ts: reads one JSON line per command and writes one line in response."""

import json
import sys


def answer_all(answer):
    """Calls `answer(name, args)` for each input line until stdin ends."""
    for line in sys.stdin:
        name, args = json.loads(line)
        try:
            told = {"answer": answer(name, args)}
        except Exception as error:
            told = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(told), flush=True)


def answering(asks, open_member, begin_numbers):
    """Builds the handler for `answer_all` from the commands in `asks`, plus the stateful ones for members and numbers."""
    members, numbers = {}, None

    def answer(name, args):
        nonlocal numbers
        if name == "join":
            member = args.pop("member")
            members[member] = open_member(**args)
        elif name == "member":
            return members[args["member"]].told()
        elif name == "leave":
            members[args["member"]].leave()
        elif name == "begin":
            numbers = begin_numbers(**args)
        elif name == "acked":
            return numbers.acked()
        elif name == "end":
            return numbers.end()
        else:
            return asks[name](**args)

    return answer


def text(data):
    return None if data is None else data.decode()


def data(text):
    return None if text is None else text.encode()


def record(offset, timestamp, key, value, headers):
    named = [[name, text(each)] for name, each in headers or []]
    return {"offset": offset, "timestamp": timestamp, "key": text(key), "value": text(value), "headers": named}
