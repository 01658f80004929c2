"""s3.py PORT FOLDER: the bucket `b` and a token service on loopback, with the habits of Amazon's that MinIO lacks.

The objects are the files of FOLDER/b. Each request adds a line to FOLDER/requests. Files in FOLDER switch faults on:
no-delete, reads-fail, reads-denied, garbles, busy (429 for every other request), and loses-answer (to the end of an
upload).
"""
import base64
import hashlib
import itertools
import re
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

FOLDER = Path(sys.argv[2])
BUCKET = FOLDER / "b"
PAGE = 2
uploads: dict[str, bytes] = {}
counter = itertools.count()


def has(fault: str) -> bool:
    return (FOLDER / fault).exists()


def error(status: int, code: str) -> tuple[int, bytes]:
    return status, f"<Error><Code>{code}</Code></Error>".encode()


def store(key: str, content: bytes) -> tuple[int, bytes]:
    (FOLDER / "incoming" / key).write_bytes(content[::-1] if has("garbles") else content)
    (FOLDER / "incoming" / key).rename(BUCKET / key)
    return 200, b""


def page(query: dict[str, str]) -> tuple[int, bytes]:
    # Some versions of libcurl sign the plus in a token wrongly.
    if "continuation-token" in query:
        return error(403, "SignatureDoesNotMatch")
    keys = sorted(path.name for path in BUCKET.iterdir()
                  if path.name.startswith(query["prefix"]) and path.name > query.get("start-after", ""))
    text = "".join(f"<Key>{key}</Key>" for key in keys[:PAGE])
    if len(keys) > PAGE:
        text += "<NextContinuationToken>a+b</NextContinuationToken>"
    return 200, text.encode()


def assume_role(form: dict[str, str]) -> tuple[int, bytes]:
    if form.get("Action") != "AssumeRoleWithWebIdentity" or form.get("RoleArn") != "arn:aws:iam::1:role/backups":
        return error(403, "AccessDenied")
    expiry = time.strftime("%Y-%m-%dT%H:%M:%S.5Z", time.gmtime(time.time() + 60))
    return 200, (f"<AccessKeyId>for-{form['WebIdentityToken']}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
                 f"<SessionToken>session</SessionToken><Expiration>{expiry}</Expiration>").encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        key = re.search("Credential=([^/]*)", self.headers.get("Authorization", ""))
        with (FOLDER / "requests").open("a") as log:
            print(self.command, self.headers["Host"], self.path, f"key={key[1] if key else ''}",
                  f"token={self.headers.get('x-amz-security-token', '')}", file=log)
        status, answer = error(429, "SlowDown") if has("busy") and next(counter) % 2 == 0 else self.answer(body)
        self.close_connection = not status
        if status:
            self.send_response(status)
            self.send_header("ETag", '"e"')
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

    def answer(self, body: bytes) -> tuple[int, bytes]:
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        key = url.path.rpartition("/")[2]
        if key == "sts":
            return assume_role(dict(parse_qsl(body.decode())))
        if "list-type" in query:
            return page(query)
        if self.command in ("PUT", "POST"):
            return self.upload(key, query, body)
        if self.command == "DELETE" and has("no-delete"):
            return error(403, "AccessDenied")
        if not (BUCKET / key).exists():
            return error(404, "NoSuchKey")
        if self.command == "DELETE":
            (BUCKET / key).unlink()
            return 204, b""
        if has("reads-fail"):
            return error(503, "SlowDown")
        if has("reads-denied"):
            return error(403, "AccessDenied")
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        content = (BUCKET / key).read_bytes()[first:last + 1]
        return (206, content) if content else error(416, "InvalidRange")

    def upload(self, key: str, query: dict[str, str], body: bytes) -> tuple[int, bytes]:
        if "uploads" in query:
            uploads[key] = b""
            return 200, b"<UploadId>u</UploadId>"
        if self.command == "POST":
            if key not in uploads:
                return error(404, "NoSuchUpload")
            store(key, uploads.pop(key))
            return 0 if has("loses-answer") else 200, b""
        # Object Lock demands a checksum.
        if self.headers.get("Content-MD5") != base64.b64encode(hashlib.md5(body).digest()).decode():
            return error(400, "InvalidRequest")
        if "uploadId" not in query:
            return store(key, body)
        uploads[key] += body
        return 200, b""

    do_GET = do_PUT = do_POST = do_DELETE = serve


for name in ("b", "incoming"):
    (FOLDER / name).mkdir()
server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
(FOLDER / "requests").touch()
server.serve_forever()
