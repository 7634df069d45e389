"""Generated secrets last, and a running cluster gets its certificates without a stop."""

import base64
import re

import pytest

from api_server import eventually
from chart import BUCKET, merged
from helm_release import documented, helms, released_chart
from migration_values import UPGRADES, ZONES

STILL_OPEN = "run the same helm upgrade again"


def secrets(release):
    return {name: each["data"] for name, each in release.objects("Secret").items() if name.startswith("clew-")}


def ports(release):
    """How the templates of the servers treat port 9095."""
    found = set()
    for each in [*release.objects("StatefulSet").values(), *release.objects("Deployment").values()]:
        names = {variable["name"] for variable in each["spec"]["template"]["spec"]["containers"][0]["env"]}
        has_certificate, allows = "CLEW_RPC_TLS_CERT_FILE" in names, "CLEW_RPC_TLS_ALLOW_PLAINTEXT" in names
        found.add("plain" if not has_certificate else "both" if allows else "tls")
    return found


def replace_pods(release):
    """Ends a rolling update, which waits for ever here because no pod gets ready."""
    release.run("kubectl delete replicasets,controllerrevisions,pods --all --namespace clew")
    eventually("new pods", lambda: len(release.objects("Pod")) >= sum(release.replicas("StatefulSet").values()))


@pytest.mark.parametrize("helm", helms("helm4"))
def test_the_secrets_last_and_the_notes_show_the_token(helm, new_release):
    release = new_release(helm).install(BUCKET)
    before = secrets(release)
    notes = release.upgrade(BUCKET)
    assert secrets(release) == before and ports(release) == {"tls"} and "WARNING" not in notes
    token = base64.b64decode(before["clew-admin-token"]["token"]).decode()
    (command,) = re.findall("kubectl get secret .*", notes)
    assert release.run(command) == release.run(documented("kubernetes.md", "The admin token")[0]) == token
    assert token not in notes and secrets(new_release(helm).install(BUCKET)) != before


@pytest.mark.parametrize("helm", helms("helm3"))
def test_a_cluster_without_certificates_is_closed_by_the_second_upgrade(helm, new_release):
    release = new_release(helm).install(BUCKET, chart=released_chart("5cf2416"))
    release.wait_for_pods()
    # The second time, too, because the old pods are still there.
    for _ in range(2):
        assert STILL_OPEN in release.upgrade(BUCKET) and ports(release) == {"both"}
    before = secrets(release)
    replace_pods(release)
    assert STILL_OPEN not in release.upgrade(BUCKET) and ports(release) == {"tls"}

    assert release.attempt("helm rollback clew 1 --namespace clew").returncode != 0
    assert 'rpc.tls is "generated" now, and "off"' in release.hook_log
    release.run(documented(UPGRADES, "Roll back")[1])
    release.run("helm rollback clew 3 --namespace clew")
    assert ports(release) == {"both"} and secrets(release) == before
    release.run("helm rollback clew 1 --namespace clew")
    assert ports(release) == {"plain"}


def test_plain_text_stays_while_a_zone_waits_for_its_turn(new_release):
    values = merged(BUCKET, ZONES)
    release = new_release().install(values, chart=released_chart("5cf2416"))
    release.wait_for_pods()
    release.upgrade(values)
    release.run("kubectl delete replicasets,controllerrevisions,pods --namespace clew "
                "--selector app.kubernetes.io/component!=ingester")
    assert "Restart the zones" in release.upgrade(values) and ports(release) == {"both"}


def test_certificates_are_turned_off_in_two_steps(new_release):
    release = new_release().install(BUCKET)
    release.upgrade(BUCKET, {"rpc": {"tls": {"allowPlaintext": True}}})
    replace_pods(release)
    off = {"rpc": {"tls": {"enabled": False}}}
    release.upgrade(BUCKET, off)
    assert ports(release) == {"plain"} and "clew-rpc-generated" in secrets(release), "pods still mount it"
    replace_pods(release)
    release.upgrade(BUCKET, off)
    assert "clew-rpc-generated" not in secrets(release)


def test_the_secrets_of_running_pods_are_never_replaced(new_release):
    release = new_release().install(BUCKET)
    before = secrets(release)
    done = release.attempt("helm template clew helm/clew --namespace clew --values values.yaml "
                           "--show-only templates/secrets.yaml | kubectl apply --filename -")
    assert "immutable" in done.stderr and secrets(release) == before

    release.run("kubectl delete secret clew-rpc-generated --namespace clew")
    assert "to replace the missing secret clew-rpc-generated, stop" in release.attempt_upgrade(BUCKET).stderr
    release.run(documented(UPGRADES, "Stop a release")[0])
    release.upgrade(BUCKET)
    assert secrets(release)["clew-rpc-generated"] != before["clew-rpc-generated"] and ports(release) == {"tls"}
