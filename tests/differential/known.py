"""The known differences between Nacos 2.5.1 and nacre; docs/differences.md explains them.

An entry names the operation, the path in the response, and a condition that holds only for its
cause. The condition checks both values, or the earlier write that explains them.
"""

import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from compare import ABSENT, Difference
from operations import CLIENTS, Step
from session import PAGES_MAX

Condition = Callable[[Difference], bool]
BLANK = (None, "", ABSENT)


class Known(NamedTuple):
    reason: str
    operation: str  # a regular expression for `Step.operation`
    path: str  # a regular expression
    condition: Condition
    # Whether the servers now differ in state, so that later differences would be consequences.
    changes_state: bool = False


def values(nacos: Any, nacre: Any) -> Condition:
    return lambda d: (d.nacos, d.nacre) == (nacos, nacre)


def subject(fields: dict[str, Any]) -> str:
    """The config or service that a request or a pushed item is about."""
    name = fields.get("dataId") or fields.get("serviceName") or fields.get("name") or ""
    return name if "@@" in name else f"{fields.get('group') or fields.get('groupName')}@@{name}"


def earlier(d: Difference, operation: str) -> list[Step]:
    """The writes with this operation to the config or service that differs."""
    fields = d.step.fields or (d.parents[0][0] if d.parents else d.writes[-1].fields)
    writes = (step for step in d.writes if re.fullmatch(operation, step.operation()))
    return [step for step in writes if subject(step.fields) == subject(fields)]


def nacos_parent(d: Difference) -> Any:
    return d.parents[-1][0]


def nacre_parent(d: Difference) -> Any:
    return d.parents[-1][1]


def is_denied(d: Difference) -> bool:
    return all(403 in (it.get("status"), it.get("errorCode")) for it in d.parents[0])


def is_reworded_error(d: Difference) -> bool:
    nacos = d.parents[0][0]
    is_error = nacos.get("status", 200) >= 400 or nacos.get("resultCode", 200) != 200
    return is_error and isinstance(d.nacos, str) and isinstance(d.nacre, str)


def resets_to_default(d: Difference) -> bool:
    """Nacos has the default value, after an edit that did not name this field."""
    field = d.path.rpartition(".")[2]
    edits = earlier(d, r"PATCH .*|\w+ .*/metadata/batch")
    return d.nacos == 1 and any(field not in edit.fields for edit in edits)


def merges_reset_instances(d: Difference) -> bool:
    """Instances that differed only in the reset fields have become one in Nacos."""

    def without_reset_fields(hosts: list[Any]) -> set[str]:
        # An instance that is registered through v2 has no ID in Nacos.
        reset = {"weight": 1, "enabled": True, "instanceId": None}
        return {json.dumps(host | reset, sort_keys=True) for host in hosts}

    nacos, nacre = (data.get("instances", []) for data in d.parents[-1])
    is_edited = bool(earlier(d, f"PATCH .*|{BATCH_EDIT}"))
    is_same = without_reset_fields(nacos) == without_reset_fields(nacre)
    return is_edited and len(nacos) < len(nacre) and is_same


def repeats_an_address(d: Difference) -> bool:
    """Both have edited the same addresses, and several clients have registered one of them."""
    return set(d.nacos) == set(d.nacre) and len(set(d.nacre)) < len(d.nacre)


def listens_in_own_group(d: Difference) -> bool:
    """The user whose permission covers only one group has listened to a config in that group."""
    contexts = d.step.fields["configListenContexts"]
    is_own = d.step.user == "payer" and all(it["group"] == "$RUN-PAY" for it in contexts)
    return is_own and nacos_parent(d).get("errorCode") == 403 and d.nacre == 200


def keeps_deleted_service(d: Difference) -> bool:
    """The deleted service never had settings, so each node has its own record of it."""
    is_deleted = follows(d, "DELETE /v./ns/service") and values(400, 200)(d)
    return is_deleted and nacre_parent(d)["body"]["data"]["clusterMap"] == {}


def keeps_service_of_empty_batch(d: Difference) -> bool:
    """A client that is still connected has registered an empty batch for the service."""
    has_empty_batch = any(not it.fields["instances"] for it in earlier(d, "BatchInstanceRequest"))
    is_in_use = "is not empty" in json.dumps(nacre_parent(d))
    return values(200, 400)(d) and has_empty_batch and is_in_use


def is_added(d: Difference) -> bool:
    return d.nacos in BLANK


def items(side: Any) -> list[str]:
    """The items of a list, reduced to what identifies them."""
    return sorted(subject(item) for item in side)


def serves_gray(d: Difference) -> bool:
    """Whether nacre has served a gray release. A query with a tag never gets the regular config."""
    return "tag" in d.step.fields or any(nacre_parent(d).get(name) for name in ("beta", "isBeta"))


def found_configs(d: Difference) -> tuple[list[str], list[str]]:
    """The configs in a search or an export of each server."""

    def names(response: Any) -> list[str]:
        body = response["body"]
        return sorted(body["files"] if "files" in body else map(subject, body["pageItems"]))

    return names(d.parents[0][0]), names(d.parents[0][1])


def finds_too_much(d: Difference) -> bool:
    nacos, nacre = found_configs(d)
    corrected = nacos
    if "_" in d.step.fields["dataId"]:
        corrected = [name for name in corrected if "shop-db" not in name]
    if "," in d.step.fields.get("config_tags", ""):
        corrected = sorted(set(corrected))
    return nacos != nacre and corrected == nacre


def follows(d: Difference, operation: str) -> bool:
    """Whether the difference appears in the checks of a write with this operation."""
    write = d.writes[-1]
    return d.step in write.checks and bool(re.fullmatch(operation, write.operation()))


def has_two_publishers(d: Difference) -> bool:
    """Two clients have registered the port that is read. All HTTP requests are one client."""
    clients = set()
    for step in earlier(d, r"(Batch)?InstanceRequest|POST /v./ns/instance|PUT .*/beat"):
        hosts = step.fields.get("instances", [step.fields.get("instance", step.fields)])
        if any(host["port"] == d.step.fields["port"] for host in hosts):
            clients.add(step.via if step.via in CLIENTS else "HTTP")
    return len(clients) > 1


def deregisters_persistent(d: Difference) -> bool:
    fields = d.writes[-1].fields
    is_http = follows(d, "DELETE /v./ns/instance") and fields.get("ephemeral") is False
    is_grpc = follows(d, "PersistentInstanceRequest") and fields["type"] == "deregisterInstance"
    return values(200, 400)(d) and (is_http or is_grpc)


def skips_other_kind(d: Difference) -> bool:
    """The request names a kind of instance, and nacre has edited none."""
    return d.nacre == [] and bool(d.step.fields.keys() & {"consistencyType", "instances"})


def lacks_empty_services(d: Difference) -> bool:
    used = [service for service in d.nacos if service["clusterMap"]]
    return d.step.fields.get("hasIpCount") is True and items(used) == items(d.nacre)


def repeats_on_each_page(d: Difference) -> bool:
    return d.step.fields["pageNo"] == "all" and len(d.nacre) == 1 and d.nacos == d.nacre * PAGES_MAX


BATCH_EDIT = r"\w+ /v./ns/instance/metadata/batch"
CONFIG_DELETION = r"DELETE /v./cs/configs?(\?delType=ids)?|ConfigRemoveRequest"
CONFIG_QUERY = "ConfigQueryRequest|GET /v./cs/configs?"
HISTORY = r"GET /v./cs/history.*"
NAMESPACES = r"\w+ /v./console/namespace.*"
SEARCH_RESULT = r"\.body(\.data)?\.(pageItems|totalCount|pagesAvailable)"
STORED_CONFIG = r"GET /v1/cs/configs\?show=all"
STORED_INSTANCES = "GET /v2/ns/catalog/instances"
WITH_INSTANCES = r"GET /v1/ns/catalog/services\?withInstances=true"

KNOWN = [
    # Texts and empty values.
    Known("both deny a request, with other texts", ".*", r"\.(body.*|message)", is_denied),
    Known("an error has another text", ".*", r"\.(body|body\.data|message)", is_reworded_error),
    Known(
        "a field is null, empty or absent",
        ".*",
        r".*\.\w+",
        lambda d: d.nacos in BLANK and d.nacre in BLANK and not d.path.endswith("body"),
    ),
    Known("an empty catalog has no list", STORED_INSTANCES, r".*\.instances", values(ABSENT, [])),
    Known("an empty export has no list", "GET .*exportV2=true", r".*\.metadata", values([], None)),
    Known(
        "an import or clone has no message",
        "POST .*(import|clone)=true",
        r"\.body\.message",
        lambda d: d.nacre is None and nacos_parent(d)["code"] == 200,
    ),
    # Fields that nacre adds.
    Known(
        "gRPC has the name `allIps` of Nacos 3",
        r"ServiceQueryRequest|SubscribeServiceRequest|received",
        r".*\.allIPs",
        lambda d: d.nacre == ABSENT and nacre_parent(d)["allIps"] is d.nacos,
    ),
    Known("lists have `allIps`", ".*", r".*\.allIps", values(ABSENT, False)),
    Known(
        "clusters have `useIpPort4Check`",
        "GET /v1/ns/catalog/service",
        r".*\.useIpPort4Check",
        lambda d: d.nacos == ABSENT and d.nacre is nacos_parent(d)["useIPPort4Check"],
    ),
    Known(
        "v2 clusters have their check port",
        "GET /v2/ns/service",
        r".*\.clusterMap\.\w+\.(healthyCheckPort|useInstancePortForCheck)",
        is_added,
    ),
    Known(
        "the v1 catalog has all fields of services, clusters and instances",
        WITH_INSTANCES,
        r"\.body\[\]\.(namespace|selector|ephemeral|clusterMap\.\w+\.(clusterName|healthChecker"
        r"|metadata|hosts\[\]\.(instance\w+|ipDeleteTimeout|healthy|ephemeral|\w+Name)))",
        is_added,
    ),
    Known(
        "the v1 catalog of Nacos always has the threshold 0",
        WITH_INSTANCES,
        r"\.body\[\]\.protectThreshold",
        lambda d: d.nacos == 0,
    ),
    Known(
        "lists of configs and history entries have more fields",
        rf"GET /v./cs/config.*(search|beta|show).*|{HISTORY}",
        r".*\.(md5|type|lastModified)",
        lambda d: is_added(d) and ("show" not in d.step.target or d.path.endswith("lastModified")),
    ),
    Known(
        "the list of configs with a history has IDs and times",
        "GET /v2/cs/history/configs",
        r"\.body\.data\[\]\.(id|lastModified)",
        lambda d: d.nacos in (0, "0"),
    ),
    Known(
        "a change through gRPC, or the end of a beta, records its user",
        "GET /v./cs/.*",
        r".*\.(createUser|srcUser|src_user)",
        lambda d: is_added(d)
        and any(step.user == d.nacre for step in earlier(d, r"Config\w+Request|.*beta=true")),
    ),
    Known(
        "a gray release without a regular config has the type `text`",
        CONFIG_QUERY,
        r"\.(contentType|Config-Type)",
        lambda d: values(ABSENT, "text")(d) and serves_gray(d),
    ),
    Known(
        "an instance that is registered through v2 has an ID",
        ".*",
        r".*\.instanceId",
        lambda d: is_added(d) and any(s.operation() == "POST /v2/ns/instance" for s in d.writes),
    ),
    Known(
        "an import or clone gives reasons", "POST .*(import|clone)=true", r".*\.reason", is_added
    ),
    Known("an export has tags", "GET .*exportV2=true", r".*\.metadata\[\]\.configTags", is_added),
    # Other values and codes.
    Known(
        "the details of a namespace require a valid token in v1",
        r"GET /v1/console/namespaces\?show=all",
        r"\.status",
        lambda d: d.step.user in ("anonymous", "forger") and d.nacre == 403,
    ),
    Known(
        "a selector lacks the `labels` of its expression",
        "GET /v./ns/(catalog/)?service",
        r".*\.selector\.labels",
        values(["a"], ABSENT),
    ),
    Known(
        "`opType` is padded, as on Derby",
        HISTORY,
        r".*\.opType",
        lambda d: d.nacre == d.nacos.ljust(10),
    ),
    Known("a custom namespace has type 1", NAMESPACES, r".*\.type", values(2, 1)),
    Known(
        "an instance of the wrong kind has a specific code",
        "POST /v2/ns/instance",
        r"\.body\.code",
        lambda d: values(30000, 20002)(d) and "can't register" in nacos_parent(d)["data"],
    ),
    Known(
        "setting a checked instance's health has a specific code",
        "PUT /v2/ns/health/instance",
        r"\.body\.code",
        values(30000, 21011),
    ),
    Known(
        "a failed CAS responds with `false`",
        "POST /v1/cs/configs",
        r"\.body",
        lambda d: d.nacre is False and "Cas publish fail" in str(d.nacos),
    ),
    Known(
        "an unknown tag is echoed",
        CONFIG_QUERY,
        r"\.(tag|Vipserver-Tag)",
        lambda d: is_added(d) and d.nacre == d.step.fields.get("tag"),
    ),
    Known(
        "a gray release keeps the type that it was published with",
        CONFIG_QUERY,
        r"\.(contentType|Config-Type)",
        lambda d: serves_gray(d)
        and any(
            step.fields.keys() & {"tag", "betaIps"} and step.fields.get("type") == d.nacre
            for step in earlier(d, "POST /v1/cs/configs")
        ),
    ),
    Known(
        "an unknown namespace is 404", "GET /v./console/namespace.*", r"\.status", values(500, 404)
    ),
    Known(
        "a namespace that exists has its own code",
        "POST /v2/console/namespace",
        r"\.body\.code",
        values(22000, 22002),
    ),
    Known(
        "an edit of an unknown namespace is 404",
        "(PUT|DELETE) /v2/console/namespace",
        r"\.status",
        values(200, 404),
    ),
    Known(
        "PATCH of an unknown service is 400",
        "PATCH /v1/ns/instance",
        r"\.status",
        lambda d: values(404, 400)(d) and "service not found" in nacre_parent(d)["body"],
    ),
    Known(
        "the v1 catalog of a service without instances is empty, not 404",
        "GET /v1/ns/catalog/instances",
        r"\.status",
        lambda d: values(404, 200)(d) and nacre_parent(d)["body"]["count"] == 0,
    ),
    Known(
        "either of two instances with one address is returned",
        "GET /v./ns/instance",
        r"\.body(\.data)?\.(healthy|weight|metadata)",
        has_two_publishers,
    ),
    Known(
        "`hasIpCount` also applies with `withInstances`",
        WITH_INSTANCES,
        r"\.body",
        lacks_empty_services,
    ),
    Known(
        "a listener has the MD5 of its last query",
        "GET /v1/cs/configs/listener",
        r"\.body\.lisentersGroupkeyStatus\.[\d.]+",
        lambda d: d.nacos == "" and len(d.nacre) == 32,
    ),
    Known(
        "a content search needs no wildcards",
        "GET /v2/cs/config/searchDetail",
        SEARCH_RESULT,
        lambda d: "*" not in d.step.fields["config_detail"]
        and not d.nacos
        and all(
            d.step.fields["config_detail"] in it["content"] for it in nacre_parent(d)["pageItems"]
        ),
    ),
    Known(
        "`extInfo` names the user of the change, not of the replaced version",
        HISTORY,
        r".*\.extInfo\.src_user",
        lambda d: d.nacre == d.parents[-2][1]["srcUser"],
    ),
    Known(
        "`previous` of a new config is a gray release or a deleted predecessor",
        "GET /v./cs/history/previous",
        r"\.body(\.data)?",
        lambda d: is_added(d) and (d.nacre["grayName"] or d.nacre["opType"].strip() == "D"),
    ),
    Known(
        "a namespace's configs are counted only for a user who may read all of them",
        r"GET /v1/console/namespaces\?show=all",
        r"\.body\.configCount",
        lambda d: d.step.user == "payer" and d.nacre == 0,
    ),
    Known(
        "a batch edit names an address once for each client, even if their instances are equal",
        BATCH_EDIT,
        r"\.body(\.data)?\.updated",
        repeats_an_address,
    ),
    # Mistakes in the responses of Nacos.
    Known(
        "a batch edit in Nacos repeats the requested kind of instance, even a wrong one",
        BATCH_EDIT,
        r"\.body(\.data)?\.updated\[\]",
        lambda d: "instances" in d.step.fields
        and d.nacos.rpartition(":")[0] == d.nacre.rpartition(":")[0]
        and d.nacos.endswith(":ephemeral") == d.step.fields["instances"][0]["ephemeral"],
    ),
    Known(
        "Nacos lists no publishers without an address",
        "GET /v2/ns/client/service/publisher/list",
        r"\.body\.data",
        lambda d: d.nacos == [] and "ip" not in d.step.fields,
    ),
    Known(
        "Nacos repeats a short catalog on every page",
        "GET /v1/ns/catalog/services",
        r"\.body\.serviceList",
        repeats_on_each_page,
    ),
    Known(
        "the v2 catalog of Nacos fails if a filter removes an instance",
        STORED_INSTANCES,
        r"\.status",
        lambda d: values(500, 200)(d) and "toIndex" in json.dumps(nacos_parent(d)),
    ),
    Known(
        "Nacos takes `_` for a wildcard, and finds a config once for each matching tag",
        r"GET /v1/cs/configs\?(search|export).*|GET /v2/cs/config/searchDetail",
        rf"{SEARCH_RESULT}|\.body\.(files|metadata|apps)",
        finds_too_much,
    ),
    # Differences in state.
    Known(
        "an empty batch keeps its service from being deleted",
        "DELETE /v./ns/service",
        r"\.status",
        keeps_service_of_empty_batch,
        changes_state=True,
    ),
    Known(
        "a permission for one group allows listening to its configs",
        "ConfigBatchListenRequest",
        r"\.resultCode",
        listens_in_own_group,
        changes_state=True,
    ),
    Known(
        "an empty service without settings is deleted on one node, and expires on the others",
        "GET /v2/ns/service",
        r"\.status",
        keeps_deleted_service,
        changes_state=True,
    ),
    Known(
        "Nacos does not push a new protection threshold",
        "received",
        r"\[\]\.(hosts\[\]\.healthy|reachProtectionThreshold)",
        lambda d: follows(d, "PUT /v./ns/(service|cluster)")
        and len({info["reachProtectionThreshold"] for info in d.parents[0]}) == 2,
        changes_state=True,
    ),
    Known(
        "in Nacos, deregistering a persistent instance creates its service",
        "GET /v2/ns/service",
        r"\.status",
        deregisters_persistent,
        changes_state=True,
    ),
    Known(
        "a batch edit skips instances of the other kind",
        BATCH_EDIT,
        r"\.body(\.data)?\.updated",
        skips_other_kind,
        changes_state=True,
    ),
    Known(
        "an import without metadata derives the type",
        STORED_CONFIG,
        r"\.body\.type",
        lambda d: d.nacos is None
        and follows(d, "POST .*import=true")
        and ".metadata.yml" not in d.writes[-1].fields["zip"],
        changes_state=True,
    ),
    Known(
        "a clone keeps the tags",
        STORED_CONFIG,
        r"\.body\.configTags",
        lambda d: follows(d, "POST .*clone=true") and bool(d.nacre),
        changes_state=True,
    ),
    Known(
        "an edit in Nacos resets and pins the weight and `enabled`",
        STORED_INSTANCES,
        r"\.body\.data\.instances\[\]\.(weight|enabled)",
        resets_to_default,
        changes_state=True,
    ),
    Known(
        "that reset can make two instances equal",
        STORED_INSTANCES,
        r"\.body\.data\.(count|instances)",
        merges_reset_instances,
        changes_state=True,
    ),
    Known(
        "a beta release outlives the deletion of its config",
        "ConfigQueryRequest",
        r"\.resultCode",
        lambda d: values(500, 200)(d) and serves_gray(d) and follows(d, CONFIG_DELETION),
        changes_state=True,
    ),
    Known(
        "a tag's release outlives the deletion of its config",
        "GET /v1/cs/configs",
        r"\.status",
        lambda d: values(404, 200)(d) and follows(d, CONFIG_DELETION),
        changes_state=True,
    ),
    Known(
        "a deletion with a tag removes the tag's release",
        "GET /v1/cs/configs",
        r"\.status",
        lambda d: values(200, 404)(d)
        and follows(d, CONFIG_DELETION)
        and "tag" in d.writes[-1].fields,
        changes_state=True,
    ),
]


def explain(difference: Difference) -> Known | None:
    for known in KNOWN:
        if (
            re.fullmatch(known.operation, difference.step.operation())
            and re.fullmatch(known.path, difference.path)
            and known.condition(difference)
        ):
            return known
    return None
