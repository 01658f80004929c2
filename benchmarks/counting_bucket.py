"""An S3 bucket in memory, on loopback, that counts requests and bytes. Its answers have the fields of Amazon's."""

import contextlib
import hashlib
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

PAGE_KEYS: int = 1000
HEADERS: str = (f"x-amz-id-2: {'x' * 76}\r\nx-amz-request-id: {'X' * 16}\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\n"
                f"ETag: \"{'0' * 32}\"\r\nContent-Type: application/xml\r\nServer: AmazonS3\r\n")


@dataclass
class Traffic:
    """The bytes include HTTP's headers, but not those of TLS and TCP."""

    requests: Counter[str] = field(default_factory=Counter)
    stored_bytes: int = 0
    uploaded_bytes: int = 0
    downloaded_bytes: int = 0


@dataclass
class Bucket:
    endpoint: str = ""
    objects: dict[str, bytes] = field(default_factory=dict)
    traffic: Traffic = field(default_factory=Traffic)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def take_traffic(self) -> Traffic:
        with self.lock:
            traffic, self.traffic = self.traffic, Traffic()
        return traffic

    def answer(self, method: str, target: str, byte_range: str, body: bytes) -> tuple[int, bytes]:
        url = urlsplit(target)
        query = dict(parse_qsl(url.query))
        key = url.path.rpartition("/")[2]
        self.traffic.requests["LIST" if "list-type" in query else method] += 1
        if "list-type" in query:
            return 200, self.page(query["prefix"], query.get("start-after", ""))
        if method == "PUT":
            self.objects[key] = body
            self.traffic.stored_bytes += len(body)
            return 200, b""
        if method == "DELETE":
            self.objects.pop(key, None)
            return 204, b""
        if key not in self.objects:
            return 404, b"<Error><Code>NoSuchKey</Code></Error>"
        first, last = map(int, byte_range.removeprefix("bytes=").split("-"))
        return 206, self.objects[key][first:last + 1]

    def page(self, prefix: str, start: str) -> bytes:
        keys = sorted(key for key in self.objects if key > start and key.startswith(prefix))
        entries = "".join(
            f"<Contents><Key>{key}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified>"
            f"<ETag>&quot;{hashlib.md5(self.objects[key]).hexdigest()}&quot;</ETag><Size>{len(self.objects[key])}</Size>"
            "<StorageClass>STANDARD</StorageClass></Contents>" for key in keys[:PAGE_KEYS])
        return (f'<?xml version="1.0" encoding="UTF-8"?>\n<ListBucketResult><Name>b</Name><Prefix>{prefix}</Prefix>'
                f"<StartAfter>{start}</StartAfter><KeyCount>{len(keys[:PAGE_KEYS])}</KeyCount>"
                f"<MaxKeys>{PAGE_KEYS}</MaxKeys><IsTruncated>{str(len(keys) > PAGE_KEYS).lower()}</IsTruncated>"
                f"{entries}</ListBucketResult>").encode()


@contextlib.contextmanager
def counting_bucket() -> Iterator[Bucket]:
    bucket = Bucket()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def serve(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with bucket.lock:
                status, content = bucket.answer(self.command, self.path, self.headers.get("Range", ""), body)
                answer = f"HTTP/1.1 {status} S3\r\n{HEADERS}Content-Length: {len(content)}\r\n\r\n".encode() + content
                bucket.traffic.uploaded_bytes += len(self.requestline) + len(str(self.headers)) + len(body)
                bucket.traffic.downloaded_bytes += len(answer)
            self.wfile.write(answer)

        do_GET = do_PUT = do_DELETE = serve

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        bucket.endpoint = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield bucket
        finally:
            server.shutdown()
