"""Reads a card with a2a-sdk 0.3, and prints the URL and the headers that its client would use."""

import asyncio
import json
import sys

from a2a.client import AuthInterceptor, ClientConfig, ClientFactory, CredentialService
from a2a.types import AgentCard


class Credentials(CredentialService):
    async def get_credentials(self, security_scheme_name: str, context: object) -> str:
        return "secret"


async def main() -> None:
    card = AgentCard.model_validate_json(sys.argv[1])
    ClientFactory(ClientConfig()).create(card)
    _, request = await AuthInterceptor(Credentials()).intercept("message/send", {}, {}, card, None)
    print(json.dumps({"url": card.url, "headers": request.get("headers")}))


asyncio.run(main())
