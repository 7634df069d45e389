"""Counts spans from rollups."""



def counted(server):
    """How many spans the Prometheus API knows of."""
    answer = server.get("/prometheus/api/v1/query",
                        query="sum(increase(traces_spanmetrics_calls_total[3h]))").json()
    assert answer["status"] == "success" and "warnings" not in answer, answer
    return sum(round(float(series["value"][1])) for series in answer["data"]["result"])
