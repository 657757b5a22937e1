"""Compresses a snapshot as other backup tools do."""

import gzip
import io
import zipfile


class _UnseekableBuffer(io.BytesIO):
    """Keeps zipfile from going back to write an entry's size into its header."""

    def seek(self, *_arguments):
        raise OSError


def zipped(files, method=zipfile.ZIP_DEFLATED):
    """Return a zip as k3s and RKE2 write it with Go's archive/zip: each entry's size follows its data.

    https://github.com/k3s-io/k3s/blob/master/pkg/etcd/snapshot.go
    """
    output = _UnseekableBuffer()
    with zipfile.ZipFile(output, "w", method) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return output.getvalue()


def gzipped(content):
    """Return a gzip as etcd-manager and etcd-druid write it: etcd's stream, without a name or a time.

    https://github.com/gardener/etcd-backup-restore/blob/master/pkg/compressor/compressor.go
    """
    return gzip.compress(content, compresslevel=6, mtime=0)
