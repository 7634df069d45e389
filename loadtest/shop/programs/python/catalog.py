"""Products and reviews: FastAPI, SQLAlchemy with psycopg2, Redis and a gRPC client."""
# mypy: disable-error-code="import-not-found, import-untyped, untyped-decorator"

import contextlib
import os
import threading
import time
from typing import Any

import fastapi
import grpc
import redis
import sqlalchemy
import uvicorn
from google.protobuf.wrappers_pb2 import Int64Value
from shop_ledger import counted

VERSION = os.environ["SHOP_VERSION"]

engine = sqlalchemy.create_engine(
    f"postgresql+psycopg2://shop@{os.environ['SHOP_POSTGRES']}/products",
    pool_size=int(os.environ.get("POOL_SIZE", "10")),
    max_overflow=0,
)
cache = redis.Redis.from_url(f"redis://{os.environ['SHOP_CACHE']}")
channel = grpc.insecure_channel(f"ipv4:{os.environ['SHOP_INVENTORY']}", [("grpc.max_reconnect_backoff_ms", 500)])
get_stock = channel.unary_unary("/shop.StockService/GetStock", Int64Value.SerializeToString, Int64Value.FromString)
app = fastapi.FastAPI()


def query(connection: sqlalchemy.Connection, sql: str, key: int) -> list[dict[str, Any]]:
    with counted("catalog -> products"):
        return [dict(row) for row in connection.execute(sqlalchemy.text(sql), {"key": key}).mappings()]


@app.get("/health")
def health() -> str:
    with counted("catalog"):
        return "ok"


@app.get("/products/{product_id}")
def product(product_id: int) -> dict[str, Any]:
    with counted("catalog"):
        with counted("catalog -> cache"):
            price = cache.get(f"price:{product_id}")
        with engine.connect() as connection:
            (row,) = query(connection, "SELECT name, cents FROM products WHERE id = :key", product_id)
        with counted("catalog -> inventory"):
            stock = get_stock(Int64Value(value=product_id), timeout=1).value
        if VERSION == "1.1.0":
            time.sleep(0.06)
        return {"name": row["name"], "cents": price or row["cents"], "stock": stock}


@app.get("/products/{product_id}/reviews")
def reviews(product_id: int) -> list[dict[str, Any]]:
    with counted("catalog"), engine.connect() as connection:
        rows = query(connection, "SELECT author, stars FROM reviews WHERE product_id = :key", product_id)
        if VERSION == "1.2.0":
            for row in rows:
                row["author"] = query(connection, "SELECT name FROM authors WHERE id = :key", row["author"])
        return rows


def hold_connection() -> None:
    """Stands for a background job, which is harmless while the pool has other connections."""
    while True:
        with contextlib.closing(engine.raw_connection()):
            time.sleep(1.5)
        time.sleep(0.3)


if __name__ == "__main__":
    threading.Thread(target=hold_connection, daemon=True).start()
    host, port = os.environ["SHOP_CATALOG"].split(":")
    uvicorn.run(app, host=host, port=int(port), access_log=False, timeout_keep_alive=60)
