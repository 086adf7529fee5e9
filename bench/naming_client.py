"""Concurrent gRPC naming clients, for loads that the generator has no scenario for."""

import asyncio
import json
import os
import random
import re
import struct
import time
import zlib
from collections.abc import Awaitable, Callable, Mapping
from ipaddress import IPv4Address
from typing import TypeVar, cast

from harness import HTTP2_PREFACE, RUN_SECONDS_MAX, Server
from launcher import GRPC_OFFSET, RunError
from sdk_connection import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    PUSH_STREAM,
    SETTINGS,
    field,
    frame,
    header_block,
)

T = TypeVar("T")

RST_STREAM, PING, WINDOW_UPDATE = 3, 6, 8
INITIAL_WINDOW_SIZE = 4
# The receive window is never replenished, so this is the most that a client can receive.
WINDOW_BYTES = 2**30
FRAME_HEAD = struct.Struct(">IBI")
MESSAGE_HEAD = struct.Struct(">?I")
GZIP = {b"grpc-accept-encoding": b"gzip"}
GZIP_WINDOW_BITS = 31
# nacre sends the type and the ID of a push within this many bytes.
PUSH_HEAD_BYTES = 512
CALL_HEADERS = header_block("/Request/request", "http", GZIP)
PUSH_HEADERS = header_block("/BiRequestStream/requestBiStream", "http", GZIP)
SCOPE = {"namespace": "public", "groupName": "DEFAULT_GROUP"}
KEEPALIVE_SECONDS = 5
CALL_SECONDS_MAX = 60


def instance_address(number: int) -> str:
    return str(IPv4Address("127.100.0.1") + number)


def encode(kind: str, body: Mapping[str, object]) -> bytes:
    metadata = field(3, kind.encode()) + field(8, b"127.0.0.1")
    message = field(2, metadata) + field(3, field(2, json.dumps(body).encode()))
    return MESSAGE_HEAD.pack(False, len(message)) + message


class NamingClient(asyncio.Protocol):
    """A plaintext connection that accepts gzip and acknowledges pushes, like the Java SDK's."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        # Receives each pushed list. Without a listener, only the start of a push is inflated.
        self.listener: Callable[[bytes], None] | None = None
        self.is_abandoned = False
        self.stream = PUSH_STREAM
        self.input = bytearray()
        self.messages: dict[int, bytearray] = {}
        self.pending: dict[int, asyncio.Future[bytes]] = {}

    async def set_up(self) -> None:
        body = {
            "clientVersion": "Nacos-Java-Client:v2.5.1",
            "labels": {"source": "sdk", "module": "naming"},
            "abilityTable": {},
        }
        self.transport.write(
            HTTP2_PREFACE
            + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW_BYTES))
            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_BYTES))
            + frame(HEADERS, END_HEADERS, PUSH_STREAM, PUSH_HEADERS)
            + frame(DATA, 0, PUSH_STREAM, encode("ConnectionSetupRequest", body))
        )
        await self.expect(b"SetupAckRequest", "the connection setup")

    def close(self) -> None:
        self.is_abandoned = True
        self.transport.abort()

    def keep_alive(self, delay_seconds: float) -> None:
        """Sends health checks until the connection closes, and ignores the responses."""

        def check() -> None:
            if not self.transport.is_closing():
                self.send("HealthCheckRequest", {})
                self.keep_alive(KEEPALIVE_SECONDS)

        asyncio.get_running_loop().call_later(delay_seconds, check)

    async def register(self, service: str, number: int) -> None:
        """Registers an instance with the metadata of a Spring Cloud application."""
        instance = {
            "ip": instance_address(number),
            "port": 8080,
            "weight": 1.0,
            "healthy": True,
            "enabled": True,
            "ephemeral": True,
            "clusterName": "DEFAULT",
            "metadata": {"preserved.register.source": "SPRING_CLOUD", "pod": f"app-{number:x}"},
        }
        body = {**SCOPE, "type": "registerInstance", "serviceName": service, "instance": instance}
        await self.call("InstanceRequest", body)

    async def subscribe(self, service: str) -> bytes:
        body = {**SCOPE, "serviceName": service, "clusters": "", "subscribe": True}
        return await self.call("SubscribeServiceRequest", body)

    async def list_services(self) -> bytes:
        return await self.call("ServiceListRequest", {**SCOPE, "pageNo": 1, "pageSize": 2**31 - 1})

    async def call(self, kind: str, body: Mapping[str, object]) -> bytes:
        """Returns the encoded response. Raises `RunError` unless it reports success."""
        self.send(kind, body)
        return await self.expect(b'"resultCode":200', kind)

    def send(self, kind: str, body: Mapping[str, object]) -> None:
        if self.transport.is_closing():
            raise RunError(f"the connection ended before {kind}")

        self.stream += 2
        headers = frame(HEADERS, END_HEADERS, self.stream, CALL_HEADERS)
        self.transport.write(headers + frame(DATA, END_STREAM, self.stream, encode(kind, body)))

    async def expect(self, content: bytes, operation: str) -> bytes:
        """Waits for the first message of the latest stream."""
        self.pending[self.stream] = asyncio.get_running_loop().create_future()
        response = await asyncio.wait_for(self.pending[self.stream], CALL_SECONDS_MAX)
        if content not in response:
            raise RunError(f"{operation} failed: {response[:300]!r}")
        return response

    def complete(self, stream: int, response: bytes) -> None:
        future = self.pending.pop(stream, None)
        if future and not future.cancelled():
            future.set_result(response)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    def connection_lost(self, _error: Exception | None) -> None:
        for stream in list(self.pending):
            self.complete(stream, b"the connection ended")

    def data_received(self, data: bytes) -> None:
        self.input += data
        while len(self.input) >= FRAME_HEAD.size:
            length_and_kind, flags, stream = FRAME_HEAD.unpack_from(self.input)
            length, kind = divmod(length_and_kind, 256)
            end = FRAME_HEAD.size + length
            if len(self.input) < end:
                return

            payload = bytes(self.input[FRAME_HEAD.size : end])
            del self.input[:end]
            if kind == DATA:
                self.on_data(stream, payload)
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.transport.write(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == RST_STREAM or (kind == HEADERS and flags & END_STREAM):
                self.on_stream_end(stream)

    def on_stream_end(self, stream: int) -> None:
        self.messages.pop(stream, None)
        self.complete(stream, b"the stream ended without a response")
        if stream == PUSH_STREAM:
            self.transport.abort()

    def on_data(self, stream: int, payload: bytes) -> None:
        buffer = self.messages.setdefault(stream, bytearray())
        buffer += payload
        while len(buffer) >= MESSAGE_HEAD.size:
            is_compressed, length = MESSAGE_HEAD.unpack_from(buffer)
            end = MESSAGE_HEAD.size + length
            if len(buffer) < end:
                return

            message = bytes(buffer[MESSAGE_HEAD.size : end])
            del buffer[:end]
            is_push = stream == PUSH_STREAM and stream not in self.pending
            if is_compressed:
                limit = PUSH_HEAD_BYTES if is_push and not self.listener else 0
                message = zlib.decompressobj(GZIP_WINDOW_BITS).decompress(message, limit)

            if is_push:
                self.on_push(message)
            else:
                self.complete(stream, message)

    def on_push(self, message: bytes) -> None:
        kind = re.search(rb"(NotifySubscriber|ClientDetection)Request", message)
        request_id = re.search(rb'"requestId":"([^"]*)"', message)
        if not kind or not request_id:
            raise RunError(f"unexpected push: {message[:300]!r}")

        body = {"resultCode": 200, "requestId": request_id[1].decode()}
        response = encode(f"{kind[1].decode()}Response", body)
        self.transport.write(frame(DATA, 0, PUSH_STREAM, response))
        if self.listener and kind[1] == b"NotifySubscriber":
            self.listener(message)


class ClientPool:
    """The clients of one run."""

    def __init__(self) -> None:
        self.clients: list[NamingClient] = []

    async def connect(self, http_port: int, sends_keepalives: bool = False) -> NamingClient:
        loop = asyncio.get_running_loop()
        _, client = await loop.create_connection(NamingClient, "127.0.0.1", http_port + GRPC_OFFSET)
        self.clients.append(client)

        await client.set_up()
        if sends_keepalives:
            client.keep_alive(random.uniform(0, KEEPALIVE_SECONDS))
        return client

    async def run(self, load: Callable[["ClientPool"], Awaitable[T]]) -> T:
        """Fails if a connection ends that the load has not closed."""
        try:
            result = await asyncio.wait_for(load(self), RUN_SECONDS_MAX)
            lost = sum(it.transport.is_closing() and not it.is_abandoned for it in self.clients)
            if lost:
                raise RunError(f"{lost} clients were disconnected")
            return result
        finally:
            for client in self.clients:
                client.close()


def run_load(server: Server, load: Callable[[ClientPool], Awaitable[T]]) -> T:
    """Runs a load on the generator's cores."""
    cpus = os.sched_getaffinity(0)
    os.sched_setaffinity(0, server.setup.generator_cpus())
    try:
        return asyncio.run(ClientPool().run(load))
    finally:
        os.sched_setaffinity(0, cpus)


async def in_batches(count: int, work: Callable[[int], Awaitable[T]], size: int = 100) -> list[T]:
    """Runs `work` for each number below `count`, `size` at a time."""
    results: list[T] = []
    for first in range(0, count, size):
        results += await asyncio.gather(*map(work, range(first, min(count, first + size))))
    return results


async def paced(count: int, seconds: float, work: Callable[[int], Awaitable[None]]) -> None:
    """Starts `work` for each number below `count`, evenly over `seconds`, in an open loop."""
    start = time.monotonic()

    async def run_when_due(number: int) -> None:
        await asyncio.sleep(start + seconds * number / count - time.monotonic())
        await work(number)

    await asyncio.gather(*map(run_when_due, range(count)))
