"""Confirms orders: a RabbitMQ consumer with pika."""
# mypy: disable-error-code="import-not-found, import-untyped"

import os
import pathlib
import time
from typing import Any

import pika
from shop_ledger import counted

THROTTLED = pathlib.Path(os.environ["SHOP_STATE"], "throttled-mailer")


def main() -> None:
    connection = pika.BlockingConnection(pika.URLParameters(f"amqp://{os.environ['SHOP_RABBITMQ']}"))

    def confirm(channel: Any, delivery: Any, _properties: Any, _body: bytes) -> None:
        with counted("mailer"), counted("order-events -> mailer"):
            time.sleep(0.01)
        # The broker sends the next message only after this acknowledgement.
        connection.call_later(1.3 if THROTTLED.exists() else 0, lambda: channel.basic_ack(delivery.delivery_tag))

    channel = connection.channel()
    channel.exchange_declare("order-events", "topic")
    channel.queue_declare("confirmations", durable=True)
    channel.queue_bind("confirmations", "order-events", "placed")
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume("confirmations", confirm)
    pathlib.Path(os.environ["SHOP_STATE"], "mailer.ready").touch()
    channel.start_consuming()


if __name__ == "__main__":
    main()
