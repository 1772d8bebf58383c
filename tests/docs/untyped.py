"""The command lines that tests/docs does not type, by reason. Every other line is typed, or its test fails."""

TWO_PROVIDERS = (
    "failover lab up --dns route53 --dns clouddns --weights",
    "failover lab fault dns-provider route53 --set down=true",
)
RUN_ELSEWHERE = {
    "It needs a lab with other DNS providers. tests/lab/test_faults.py types it.": TWO_PROVIDERS,
    "It needs a lab at Route 53. The scenario `region-loss-steered` plays the same.": (
        "failover lab up --dns route53 --steer",
    ),
    "It needs a lab with a drill. tests/lab/test_scenarios.py plays the scenario, which types the same.": (
        "failover lab run drill",
        "failover lab up --drill",
        "failover drill run monthly --dry-run",
        "failover drill run monthly",
        "failover drill stop",
        "failover drill list",
        "failover drill report last",
    ),
    "It needs a lab with a drill. tests/cli/test_drills.py types it.": (
        "failover report --fleet",
        "failover report --fleet --since 2026-07-01 --until 2026-10-01 -o html > q3.html",
    ),
    "tests/lab/test_two_regions.py starts such a lab.": (
        "failover lab up --regions 2",
        "failover lab up --regions 2 --drill",
    ),
    "It needs notifiers. tests/notifiers/test_lab.py types it.": ("failover notify test",),
    "It never ends. tests/dashboard runs it.": ("failover dashboard --state /var/lib/failover",),
    "It needs a state directory of its own. tests/remote/test_pushing.py runs it.": (
        "failover run --state /var/lib/failover --policies store: --secrets /etc/failover --seed-policies /etc/failover",
    ),
    "tests/etcd starts such a lab, and such controllers.": (
        "failover lab up --controllers 3 --store etcd --distance 80ms",
        (
            "failover run --state /var/lib/failover --policies store: --secrets /etc/failover --vantage east --store "
            "etcd://east.example.net:2379,west.example.net:2379,south.example.net:2379/failover --store-ca etcd-ca.pem "
            "--store-cert east.pem --store-key east.key --listen 0.0.0.0:7443 --tls-cert tls.crt --tls-key tls.key"
        ),
    ),
    "tests/real/test_first_look.py types it, on real clusters.": (
        "failover assess east west central --region east=us-east-1 --region west=us-west-2 --region central=us-east-2",
        "failover assess east west central -o json",
        "kubectl create clusterrole failover-assess --verb=list --resource=nodes",
        "kubectl create clusterrolebinding failover-assess --clusterrole=failover-assess --user=alice",
    ),
    "tests/gitops types it, beside Argo CD and Flux.": ("failover init east west",),
    "tests/install types it on real nodes, with Traefik as the ingress controller.": (
        "failover install --new-session-key",
        "failover install --renew",
        "failover install east west central --image registry.example/failover:0.5.0",
        "failover init east west --fleet prod --example web",
        "failover init east west --fleet prod",
        "failover drill run first",
        "failover join central --witness",
        "failover join east west central --endpoint service/ingress-nginx/ingress-nginx-controller",
    ),
    "It needs Valkey on real nodes. tests/recipes/test_on_nodes.py types it.": (
        "kubectl --context east -n cart apply -f objects.yaml -f peer.yaml",
        "kubectl --context east -n cart create configmap valkey --from-file valkey.sh",
        (
            "kubectl --context east -n cart create secret generic valkey --from-file PASSWORD=password "
            "--from-literal PEER=WEST_ADDRESS"
        ),
        "kubectl --context east -n cart create job first-promotion --from cronjob/valkey-promote",
        'failover step run cart write-alone --reason "the replica\'s volume is gone"',
    ),
    "It needs restic on real nodes. tests/recipes/test_volumes_on_nodes.py types it.": (
        "kubectl --context east -n wiki create configmap restic --from-file restic.sh --from-literal CLUSTER=east",
        "kubectl --context east -n wiki create secret generic restic --from-env-file restic.env",
        "kubectl --context east -n wiki apply -f deployment.yaml",
        "failover evacuate region/east --application wiki --accept-loss --override single-writer",
        "failover failback region/east --discard",
    ),
    "It needs Velero on real nodes. tests/recipes/test_velero_on_nodes.py types it.": (
        "kubectl --context east create -f locations.yaml",
        (
            "kubectl --context east -n velero patch backupstoragelocation wiki-east --type merge "
            """-p '{"spec":{"accessMode":"ReadWrite"}}'"""
        ),
        "kubectl --context east apply -f objects.yaml",
        (
            "kubectl --context east -n wiki-recovery create configmap recipe --from-file jobs.py "
            "--from-literal CLUSTER=east"
        ),
    ),
    "It needs an identity provider or a real cluster. tests/sign_on types it.": (
        (
            "failover login --controller https://east.example.net:7443 --controller https://west.example.net:7443 "
            "--ca-file ca.pem"
        ),
        "failover login",
        "failover login --id-token-file -",
        "failover whoami",
        "failover dashboard --open",
        "failover logout",
        "kubectl get --raw /openid/v1/jwks > policies/east.jwks",
        "kubectl get --raw /.well-known/openid-configuration",
        "failover user add emergency --role responder --break-glass",
    ),
    "It needs an installation. tests/install or tests/e2e types it.": (
        "failover uninstall --with-data",
        "failover uninstall --everything",
        "failover install --restore backup",
    ),
    "It copies an image between two registries on the internet.": (
        "skopeo copy --all docker://gcr.io/etcd-development/etcd:v3.6.18 docker://registry.example/etcd:v3.6.18",
    ),
    "CI itself runs it.": ("make install", "make check", "make test", "make test-all", "make simulate"),
    "It runs the tests that do not fit into CI.": ("make test-long", "make e2e"),
    "It needs root. tests/install/test_rig_by_hand.py types it.": (
        "make e2e-up",
        "make e2e-shell",
        "make e2e-down",
    ),
    "tests/real/test_installation.py types it, on real clusters and with addresses of this machine.": (
        "failover rbac --fence --cluster east | kubectl --context east apply -f -",
        "kubectl --context east config view --minify --flatten --raw > east.yaml",
        "kubectl --kubeconfig east.yaml config unset users",
        "kubectl --kubeconfig east.yaml config set users.failover.tokenFile east.token",
        "kubectl --kubeconfig east.yaml config set-context --current --user failover",
        "kubectl --context east --namespace failover create token failover --duration 720h > east.token",
        (
            "kubectl --kubeconfig east.yaml --namespace failover create token failover --duration 720h > "
            "east.new && mv east.new east.token"
        ),
        "(umask 077; tsig-keygen -a hmac-sha256 failover > tsig.key)",
        (
            "openssl req -x509 -newkey rsa:2048 -nodes -days 800 -subj /CN=failover.example.net -addext "
            "subjectAltName=DNS:failover.example.net -keyout tls.key -out tls.crt"
        ),
        (
            "failover run --state /var/lib/failover --policies /etc/failover --listen 0.0.0.0:7443 --tls-cert "
            "tls.crt --tls-key tls.key --metrics 127.0.0.1:9464"
        ),
        (
            "failover vantage --name elsewhere --controller https://failover.example.net:7443 --token-file "
            "elsewhere.token --ca-file ca.pem"
        ),
    ),
}
RUN_IN_ANOTHER_FORM = {
    "It takes minutes. The rig of tests/e2e and tests/install runs the same script.": (
        "make image IMAGE=registry.example/failover:0.5.0",
    ),
    "It starts a lab. tests/lab/test_faults.py runs it with --no-controller.": ("failover lab up",),
    "It starts a lab. tests/lab/test_scenarios.py runs every scenario with -o json.": (
        "make demo",
        "failover lab run demo",
        "failover lab run failback",
        "failover lab run database-loss",
        "failover lab run SCENARIO",
    ),
    "It starts a lab. tests/docs/test_pages_about_databases.py starts the same.": (
        "failover lab up --database",
    ),
    "It rewrites tracked files. `make check` runs both generators with --check.": ("make schema",),
    "It repeats a part of `make test`.": ('make test PYTEST_ARGS="tests/health"',),
    "It writes into the corpus. tests/cli/test_simulate.py runs it with another file.": (
        "failover simulate --seed N --shrink --save tests/simulation/corpus/N-word.json",
    ),
    "It needs a step that waits. tests/recipes/test_on_nodes.py types it as `status` offers it.": (
        'failover step confirm cart promote --reason "east has no power"',
    ),
    "It needs a step that waits. tests/team_steps makes each decision, and types one of them.": (
        "failover step retry shop promote --reason TEXT",
        "failover step confirm shop promote --reason TEXT",
        "failover step skip shop promote --reason TEXT",
    ),
    "It takes seconds. The same page has the command with names, and that line is typed.": (
        "failover join CONTEXT --endpoint service/NAMESPACE/NAME",
    ),
    "It needs kubeconfig files with equal names. tests/federation/test_members.py types it.": (
        "failover join CONTEXT --kubeconfig FILE --name NAME",
    ),
    "It needs real nodes and a quiet machine for most of an hour. docs/benchmarks.md has its results.": (
        ".venv/bin/python -m tests.benchmarks peers",
        ".venv/bin/python -m tests.benchmarks peers --faults leader-killed collapsing --runs 1",
    ),
    "It computes for minutes. tests/outages/test_outages.py runs it with two shapes.": (
        "make outages",
        "python -m tests.outages 07 --seed 2 --tell",
    ),
    "It computes for many minutes. tests/cli/test_simulate.py runs it with a few seeds.": (
        "failover simulate --seeds 71100001..71100160",
    ),
    "It computes for minutes. tests/disasters/test_disasters.py runs it with one story and a few random cases.": (
        "make disasters",
        "python -m tests.disasters plain --random 100",
    ),
}
UNTYPED = frozenset(
    line for group in (RUN_ELSEWHERE, RUN_IN_ANOTHER_FORM) for lines in group.values() for line in lines
)
SWITCHED = (
    "failover lab fault region north",
    "failover lab fault region south",
    "failover lab fault region north --off",
)
"""These ask a running `lab up`, as in tests/lab/test_faults.py. The shared lab has none: the reader switches the fault."""
