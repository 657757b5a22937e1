"""A Lambda function that uses etcd: a put, a get, a transaction, a lease and a watch."""

import os

from etcd_client import Client, Etcd

etcd = Etcd(os.environ["ETCD_SECRET"])


def handle(_event: object, _context: object) -> dict[str, object]:
    """Open the shop, and return what etcd has reported."""
    written = etcd.run(lambda client: client.put("/shop/state", "opening"))
    state, _ = etcd.run(lambda client: client.get("/shop/state"))

    # This transaction writes only if the key has the expected value, and nobody reads its result. So it may run twice.
    etcd.run(
        lambda client: client.transaction(
            compare=[client.transactions.value("/shop/state") == "opening"],
            success=[client.transactions.put("/shop/state", "open")],
            failure=[],
            may_repeat=True,
        )
    )

    # etcd deletes this key after 30 seconds. service.py keeps a key for as long as its process runs.
    etcd.run(lambda client: client.put("/shop/cashier", "present", lease=client.lease(30)))

    change = etcd.run(lambda client: next_value(client, "/shop/state", written.header.revision))
    return {"read": state.decode(), "watched": change.decode()}


def next_value(client: Client, key: str, revision: int) -> bytes:
    """Watch a key, and return its first value after a revision."""
    events, cancel = client.watch(key, start_revision=revision + 1)
    try:
        return bytes(next(events).value)
    finally:
        cancel()
