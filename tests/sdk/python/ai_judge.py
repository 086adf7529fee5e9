"""The AI operations of the judge: nacos-sdk-python 3 and its maintainer SDK."""

import inspect
import io
import re
import zipfile

from maintainer.ai.nacos_ai_maintainer_service import NacosAIMaintainerService
from pydantic import TypeAdapter
from pydantic_core import to_jsonable_python
from v2.nacos.ai.nacos_ai_service import NacosAIService


def plain(value):
    if isinstance(value, bytes):
        archive = zipfile.ZipFile(io.BytesIO(value))
        return {name: archive.read(name).decode() for name in archive.namelist()}
    return to_jsonable_python(value, by_alias=True)


def find(service, name):
    """A method by its name in Java's spelling, and the types of its parameters."""
    method = getattr(service, re.sub("[A-Z]", lambda match: "_" + match[0].lower(), name))
    return method, [each.annotation for each in inspect.signature(method).parameters.values()]


class AiJudge:
    def __init__(self, settings, say):
        self.settings = settings
        self.say = say
        self.service = None
        self.maintainer = None

    async def op_connect_ai(self, request):
        config = self.settings(request)
        config.ai_prompt_cache_update_interval = 0.2
        config.ai_transport_mode = request.get("transport", "grpc")
        self.service = await NacosAIService.create_ai_service(config)

    async def op_ai(self, request):
        """The arguments fill the fields of the method's parameter object in their order."""
        method, [parameter] = find(self.service, request["method"])
        fields = dict(zip(parameter.model_fields, request["args"]))
        if "subscribe_callback" in parameter.model_fields:
            fields["subscribe_callback"] = self.report
        return plain(await method(parameter(**fields)))

    async def report(self, *event):
        self.say({"event": "ai", "value": plain(event[-1])})

    async def op_connect_maintainer(self, request):
        self.maintainer = await NacosAIMaintainerService.create_ai_service(self.settings(request))

    async def op_maintain(self, request):
        method, types = find(self.maintainer, request["method"])
        arguments = [
            None if value is None else TypeAdapter(kind).validate_python(value)
            for kind, value in zip(types, request["args"], strict=True)
        ]
        return plain(await method(*arguments))
