"""The presets and the examples of the docs install on a real API server, under the restricted standard."""

import pytest
import yaml

import cases
from chart import BUCKET, ROOT
from helm_release import documented, helms
from manual import PAGES, blocks, commands
from matrix import with_sample

EXAMPLES = {
    f"{page.stem}-{number}": block for page in PAGES for number, block in enumerate(blocks(page, "yaml"))
}
VALUES = {name: yaml.safe_load(block) for name, block in EXAMPLES.items() if block.startswith("# values.yaml")}


@pytest.mark.parametrize("name", with_sample(cases.PRESETS, "distributed-small"))
def test_the_pods_of_a_preset_are_admitted(name, new_release):
    new_release("helm4", all_objects=True).install(cases.PRESETS[name]).wait_for_pods()


@pytest.mark.parametrize("name", VALUES)
@pytest.mark.long
def test_the_values_of_the_docs_install(name, new_release):
    new_release(all_objects=True).install(VALUES[name])


@pytest.mark.long
def test_the_install_commands_of_the_docs_work(new_release):
    lines = {line for page in PAGES for line in commands(page) if line.startswith("helm install")}
    assert len(lines) >= 3
    for line in lines:
        release = new_release(all_objects=True)
        release.write_values(BUCKET)
        release.run(line)


def test_the_objects_of_the_docs_are_admitted(api_server):
    objects = [yaml.safe_load(block) for block in EXAMPLES.values() if "\nkind: " in block]
    objects = [each for each in objects if not each["apiVersion"].startswith("openslo")]
    assert {"Job", "Certificate"} <= {each["kind"] for each in objects}
    assert not api_server.namespace().dry_run(objects)


def test_the_load_test_of_the_docs_is_admitted(new_release):
    (command,) = documented("kubernetes.md", "Measure a release")
    pod = yaml.safe_load(new_release().run(command.replace("--rm --attach", "--dry-run=server --output yaml")))
    assert pod["spec"]["containers"][0]["command"][0] == "/usr/bin/clew-loadtest"


def test_the_server_refuses_what_it_should(api_server):
    namespace = api_server.namespace()
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "root"},
           "spec": {"containers": [{"name": "root", "image": "clew"}]}}
    assert "violates PodSecurity" in namespace.dry_run([pod])
    monitor = {"apiVersion": "monitoring.coreos.com/v1", "kind": "ServiceMonitor", "metadata": {"name": "typo"},
               "spec": {"selector": {}, "endpoints": [{"intervall": "1s"}]}}
    assert 'unknown field "spec.endpoints[0].intervall"' in namespace.dry_run([monitor])


@pytest.mark.parametrize("helm", helms("helm3"))
def test_helm_test_finds_its_log_and_uninstall_leaves_only_volumes(helm, new_release):
    release = new_release(helm)
    assert "POD LOGS: clew-test" in release.run(documented("kubernetes.md", "Install")[0])
    assert "POD LOGS: clew-test" in release.run("helm test clew --namespace clew --logs")
    volumes = release.volumes()
    uninstall, clean_up = documented("kubernetes.md", "Uninstall")[0].splitlines()
    release.run(uninstall)
    assert not any(release.objects(kind) for kind in ("StatefulSet", "Deployment", "Service", "NetworkPolicy"))
    release.run(clean_up)
    assert "clew-test" not in release.objects("Pod")
    assert release.volumes() == volumes != {}


def test_senders_stay_in_their_zone(new_release):
    release = new_release().install(BUCKET)
    services = release.objects("Service")
    preferences = {name: each["spec"].get("trafficDistribution") for name, each in services.items()}
    assert preferences.pop("clew-distributor") in ("PreferClose", "PreferSameZone")
    assert not any(preferences.values())


def test_nothing_advises_scaling_with_kubectl():
    """With `whenScaled: Delete`, that deletes volumes."""
    for page in PAGES:
        assert "kubectl scale" not in "".join(blocks(page, "sh")), page.name
    for template in (ROOT / "helm" / "clew" / "templates").glob("*.*"):
        assert "kubectl scale" not in template.read_text(), template.name
