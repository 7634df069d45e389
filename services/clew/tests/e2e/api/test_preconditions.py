"""A change of an SLO or of sampling rules does not overwrite one that its author has not seen."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import Answer, Clew, http

DOCUMENTS = {
    "/api/slos/orders": lambda number: {"service": "shop", "target": 50 + number},
    "/api/sampling": lambda number: {"rules": [f"keep {1 + number}% after 6h"]},
}


@pytest.mark.parametrize("path", DOCUMENTS)
def test_only_the_current_version_is_replaced(server: Clew, path: str) -> None:
    def change(method: str, number: int, **condition: str) -> Answer:
        headers = {**server.headers, **{name.replace("_", "-"): value for name, value in condition.items()}}
        return http(method, server.url + path, json.dumps(DOCUMENTS[path](number)).encode(), headers)

    first = change("PUT", 0, if_none_match="*").headers["etag"]
    assert server.get(path).headers["etag"] == first
    assert change("PUT", 1, if_none_match="*").status == 412

    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda number: change("PUT", number, if_match=first), range(1, 9)))
    assert sorted(answer.status for answer in answers) == [200] + [412] * 7
    [winner] = (answer for answer in answers if answer.status == 200)
    assert change("DELETE", 0, if_match=first).status == 412
    assert server.get(path).json() == winner.json()

    assert change("DELETE", 0, if_match=f"W/{winner.headers['etag']}").status == 200
    assert change("PUT", 9, if_match=winner.headers["etag"]).status == 412
    assert server.get(path).status == 404
    assert [change("PUT", number).status for number in (1, 2)] == [200, 200]
