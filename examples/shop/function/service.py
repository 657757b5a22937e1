"""A long-running service that keeps a key registered, and counts its sales under a lock."""

import logging
import os
import socket
import threading
import time

from etcd_client import Etcd

etcd = Etcd(os.environ["ETCD_SECRET"])


def stay_registered(name: str, address: str) -> None:
    """Keep a key for as long as this process runs, and write it again whenever its lease is lost."""
    while True:
        with etcd.register(f"/shop/services/{name}", address) as lease:
            while not lease.is_lost():
                time.sleep(1)


def count_sale() -> bool:
    """Increment a counter. Return False if etcd has refused the write, because the lock was lost."""
    with etcd.hold_lock("/shop/locks/sales", wait_s=60) as lock:
        sales, _ = etcd.run(lambda client: client.get("/shop/sales"))
        is_confirmed, _ = etcd.run(
            lambda client: client.transaction(
                compare=[lock.guard],
                success=[client.transactions.put("/shop/sales", str(int(sales or 0) + 1))],
                failure=[],
            )
        )
    return bool(is_confirmed)


if __name__ == "__main__":
    host = socket.gethostname()
    threading.Thread(target=stay_registered, args=[host, f"{host}:8080"], daemon=True).start()

    while True:
        try:
            count_sale()
        except (TimeoutError, ConnectionError) as error:
            logging.getLogger(__name__).warning("The sale may not have been counted: %s", error)
        time.sleep(1)
