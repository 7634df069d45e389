"""Runs SQL in an embedded ClickHouse for `clew-loadtest bench --clickhouse`, which includes this file.

The argument is the data directory. Each line of the input is a statement, as a JSON string. Each line of the output is
a JSON object: the rows of the result and the CPU time of all threads, or an error.
"""

import json
import sys
import time

from chdb.session import Session  # type: ignore[import-not-found]


def main() -> None:
    with Session(sys.argv[1]) as session:
        for line in sys.stdin:
            statement = json.loads(line)
            before = time.process_time_ns()
            try:
                result = session.query(statement, "JSONCompactStringsEachRow")
            except RuntimeError as error:
                print(json.dumps({"error": str(error)}), flush=True)
                continue
            cpu_nanos = time.process_time_ns() - before
            rows = [json.loads(row) for row in result.bytes().splitlines()]
            print(json.dumps({"result": {"rows": rows, "cpu_nanos": cpu_nanos}}), flush=True)


if __name__ == "__main__":
    main()
