"""A bucket's BucketEncryption and Tags, which MiniStack's S3 supports but its CloudFormation ignores."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import Any
from xml.etree import ElementTree as ET

from ministack.services import s3
from ministack.services.cloudformation import provisioners


def install() -> None:
    """Put the properties into MiniStack's CloudFormation."""
    configuration = ("BucketEncryption", _as_xml, s3._put_bucket_encryption, s3._delete_bucket_encryption)
    tags = ("Tags", _tags_as_xml, s3._put_bucket_tagging, s3._delete_bucket_tagging)
    provisioners._S3_BUCKET_CONFIGURATIONS += (configuration, tags)


def _tags_as_xml(tags: list[dict[str, str]]) -> bytes:
    """Convert the property to the body of PutBucketTagging."""
    root = ET.Element("Tagging", xmlns=s3.S3_NS)
    tag_set = ET.SubElement(root, "TagSet")
    for tag in tags:
        element = ET.SubElement(tag_set, "Tag")
        for name in ("Key", "Value"):
            ET.SubElement(element, name).text = tag[name]
    return ET.tostring(root, encoding="unicode").encode()


def _as_xml(encryption: dict[str, Any]) -> bytes:
    """Convert the property to the body of PutBucketEncryption."""
    root = ET.Element("ServerSideEncryptionConfiguration", xmlns=s3.S3_NS)
    for properties in encryption["ServerSideEncryptionConfiguration"]:
        rule = ET.SubElement(root, "Rule")
        default = ET.SubElement(rule, "ApplyServerSideEncryptionByDefault")
        for name, value in properties["ServerSideEncryptionByDefault"].items():
            ET.SubElement(default, name).text = value
        ET.SubElement(rule, "BucketKeyEnabled").text = str(properties.get("BucketKeyEnabled", False)).lower()
    return ET.tostring(root, encoding="unicode").encode()
