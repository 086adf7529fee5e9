"""A minimal gRPC connection of a Nacos SDK, for scripts that choose every name themselves."""

import json
import socket
import ssl
import struct
from collections.abc import Mapping

from harness import HTTP2_PREFACE
from launcher import RunError

DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, ACK, END_HEADERS = 1, 1, 4
PUSH_STREAM = 1


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def field(number: int, value: bytes) -> bytes:
    """A length-delimited protobuf field of less than 16 KiB."""
    high, low = divmod(len(value), 128)
    length = [low | 128, high] if high else [low]
    return bytes([number << 3 | 2, *length]) + value


def header_block(path: str, scheme: str, further: Mapping[bytes, bytes]) -> bytes:
    """The headers of a gRPC call, as HPACK literals."""
    headers = {
        b":method": b"POST",
        b":scheme": scheme.encode(),
        b":path": path.encode(),
        b":authority": b"bench",
        b"content-type": b"application/grpc",
        b"te": b"trailers",
        **further,
    }
    return b"".join(bytes([0, len(k)]) + k + bytes([len(v)]) + v for k, v in headers.items())


class SdkConnection:
    """Makes one call at a time. It acknowledges no push, and can receive 64 KiB in total."""

    def __init__(self, port: int, tls: ssl.SSLContext, token: str, labels: dict[str, str]) -> None:
        plain = socket.create_connection(("127.0.0.1", port), timeout=30)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = tls.wrap_socket(plain, server_hostname="127.0.0.1")
        self.input = self.socket.makefile("rb")
        self.token = token
        self.stream = PUSH_STREAM

        self.socket.sendall(HTTP2_PREFACE + frame(SETTINGS, ACK, 0, b""))
        setup = {"clientVersion": "Nacos-Java-Client:v3.1.1", "labels": labels, "abilityTable": {}}
        self.exchange("/BiRequestStream/requestBiStream", "ConnectionSetupRequest", setup)

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def call(self, kind: str, body: Mapping[str, object]) -> bytes:
        """Returns the encoded response. Raises `RunError` unless it reports success."""
        self.stream += 2
        response = self.exchange("/Request/request", kind, body)
        if b'"resultCode":200' not in response:
            raise RunError(f"{kind} failed: {response!r}")
        return response

    def exchange(self, path: str, kind: str, body: Mapping[str, object]) -> bytes:
        block = header_block(path, "https", {})
        token = field(7, field(1, b"accessToken") + field(2, self.token.encode()))
        metadata = field(2, field(3, kind.encode()) + token)
        message = metadata + field(3, field(2, json.dumps(body).encode()))
        flags = 0 if self.stream == PUSH_STREAM else END_STREAM
        data = frame(DATA, flags, self.stream, struct.pack(">BI", 0, len(message)) + message)
        self.socket.sendall(frame(HEADERS, END_HEADERS, self.stream, block) + data)

        while head := self.input.read(9):
            payload = self.input.read(int.from_bytes(head[:3], "big"))
            if head[3] == DATA and int.from_bytes(head[5:], "big") == self.stream:
                return payload
        raise RunError(f"the connection ended during {kind}")
