"""``FakeBuckets`` with S3's lifecycle rules, and with an index, so that it stays fast with thousands of objects."""

import itertools
from collections import defaultdict
from datetime import UTC, datetime

from botocore.exceptions import ClientError

from .fake_buckets import FakeBuckets, StoredObject

_DAY_S = 24 * 3600


class ExpiringBuckets(FakeBuckets):
    """boto3's client for S3.

    Args:
        properties: The properties of each bucket in a template, by the bucket's name.

    Attributes:
        versions: The versions of each key in each bucket, the oldest first. ``objects`` stays empty.
    """

    def __init__(self, clock, properties):
        super().__init__(clock)
        self.versions: dict[str, dict[str, list[StoredObject]]] = defaultdict(dict)
        self._properties = properties
        self._version_numbers = itertools.count(1)

    def add(self, bucket, key, content, metadata, tagging=""):
        """Store an object. It replaces the previous one, unless the bucket is versioned."""
        stored_at = datetime.fromtimestamp(int(self._clock.now()), UTC)
        stored = StoredObject(key, f"v{next(self._version_numbers)}", stored_at, content, dict(metadata), tagging)
        versions = self.versions[bucket].setdefault(key, [])
        if "VersioningConfiguration" not in self._properties[bucket]:
            versions.clear()
        versions.append(stored)
        return stored

    def expire(self):
        """Apply the lifecycle rules, as S3 does once a day."""
        for bucket, properties in self._properties.items():
            for rule in properties.get("LifecycleConfiguration", {}).get("Rules", ()):
                for key in self._keys(bucket, rule.get("Prefix", "")):
                    self._apply_rule(rule, bucket, key)

    def age_days(self, stored):
        """Return how many days ago an object was stored."""
        return (self._clock.now() - stored.stored_at.timestamp()) / _DAY_S

    def list_objects_v2(self, **request):
        return {"Contents": ({"Key": key} for key in self._keys(request["Bucket"], request["Prefix"]))}

    def _apply_rule(self, rule, bucket, key):
        versions = self.versions[bucket][key]
        if "ExpirationInDays" in rule and self.age_days(versions[-1]) > rule["ExpirationInDays"]:
            del self.versions[bucket][key]
        if expiration := rule.get("NoncurrentVersionExpiration"):
            min_versions = 1 + expiration.get("NewerNoncurrentVersions", 0)
            # A version has been noncurrent since the next one was stored.
            while len(versions) > min_versions and self.age_days(versions[1]) > expiration["NoncurrentDays"]:
                del versions[0]

    def _keys(self, bucket, prefix):
        return sorted(key for key in self.versions[bucket] if key.startswith(prefix))

    def _matching(self, request):
        bucket = request["Bucket"]
        keys = self._keys(bucket, request.get("Prefix", ""))
        return [stored for key in keys for stored in reversed(self.versions[bucket][key])]

    def _find(self, request, operation, error_code):
        for stored in reversed(self.versions[request["Bucket"]].get(request["Key"], ())):
            if request.get("VersionId") in {None, stored.version}:
                return stored
        raise ClientError({"Error": {"Code": error_code, "Message": "Not Found"}}, operation)
