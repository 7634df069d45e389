#!/usr/bin/env python3
"""What a server answers about everything it holds, to compare releases.

    answers.py URL START END TENANT... > answers.json    writes it; times in Unix seconds
    answers.py --check answers.json URL                  names what differs, and fails if anything does
"""

import hashlib
import json
import sys
import urllib.parse
import urllib.request


def get(url, tenant):
    request = urllib.request.Request(url, headers={"X-Scope-OrgID": tenant})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.load(response)


def spans_of(trace):
    """Each span as text, with its resource and scope."""
    for resource_spans in trace.get("resourceSpans", []):
        resource = json.dumps(resource_spans.get("resource", {}), sort_keys=True)
        for scope_spans in resource_spans.get("scopeSpans", []):
            scope = json.dumps(scope_spans.get("scope", {}), sort_keys=True)
            for span in scope_spans.get("spans", []):
                yield resource + scope + json.dumps(span, sort_keys=True)


def digest_of(trace):
    spans = sorted(spans_of(trace))
    return [len(spans), hashlib.sha256("\n".join(spans).encode()).hexdigest()[:16]]


def answers(url, tenant, start, end, part=slice(None)):
    """Of every trace: how many spans, their hash, how long, the root's service; and names of tags. The first two
    only for this part of the traces, which are fetched by ID."""
    query = urllib.parse.urlencode({"q": "{}", "limit": 100_000, "spss": 1, "start": start, "end": end})
    traces = {found["traceID"].zfill(32): [found.get("durationMs", 0), found["rootServiceName"]]
              for found in get(f"{url}/api/search?{query}", tenant)["traces"]}
    for trace_id in sorted(traces)[part]:
        traces[trace_id][:0] = digest_of(get(f"{url}/api/v2/traces/{trace_id}", tenant)["trace"])
    scopes = get(f"{url}/api/v2/search/tags?start={start}&end={end}", tenant)["scopes"]
    tags = {scope["name"]: sorted(scope["tags"]) for scope in scopes if scope["name"] != "intrinsic"}
    return {"traces": traces, "tags": tags}


def differences(want, url, part=slice(None)):
    """What the server at `url` answers otherwise, a line each."""
    found = []
    for tenant, wanted in want["tenants"].items():
        got = answers(url, tenant, want["start"], want["end"], part)
        for trace_id, answer in wanted["traces"].items():
            now = got["traces"].get(trace_id)
            if not now or now != answer[-len(now):]:
                found.append(f"{tenant} {trace_id}: {now} instead of {answer}")
        found += [f"{tenant} {trace_id}: was not there" for trace_id in got["traces"]
                  if trace_id not in wanted["traces"]]
        for scope, tags in wanted["tags"].items():
            if got["tags"].get(scope) != tags:
                other = sorted(set(tags) ^ set(got["tags"].get(scope, [])))
                found.append(f"{tenant} tags of {scope}: {other}")
    return found


def main():
    if sys.argv[1] == "--check":
        with open(sys.argv[2], encoding="utf-8") as file:
            found = differences(json.load(file), sys.argv[3])
        print("\n".join([*found[:20], f"{len(found)} differences"]))
        sys.exit(bool(found))
    url, start, end, *tenants = sys.argv[1:]
    all_answers = {tenant: answers(url, tenant, int(start), int(end)) for tenant in tenants}
    json.dump({"start": int(start), "end": int(end), "tenants": all_answers}, sys.stdout, indent=0,
              sort_keys=True)


if __name__ == "__main__":
    main()
