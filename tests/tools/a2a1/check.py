"""Reads a card with a2a-sdk 1, and prints the URL and the headers that its client would use."""

import asyncio
import json
import sys

from a2a.client import AuthInterceptor, ClientConfig, ClientFactory, CredentialService
from a2a.client.card_resolver import parse_agent_card
from a2a.client.interceptors import BeforeArgs


class Credentials(CredentialService):
    async def get_credentials(self, security_scheme_name: str, context: object) -> str:
        return "secret"


async def main() -> None:
    card = parse_agent_card(json.loads(sys.argv[1]))
    ClientFactory(ClientConfig()).create(card)
    call = BeforeArgs(input=None, method="send_message", agent_card=card)
    await AuthInterceptor(Credentials()).before(call)
    headers = call.context.service_parameters if call.context else None
    print(json.dumps({"url": card.supported_interfaces[0].url, "headers": headers}))


asyncio.run(main())
