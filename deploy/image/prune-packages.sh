#!/usr/bin/env bash
# Removes the files that failover never loads from a folder of installed Python packages: prune-packages.sh FOLDER
# check.py fails the build if one of them is needed after all. Licence files stay.
set -euo pipefail
cd "$1"

# keep_only FOLDER PATTERN...: removes every subfolder whose name matches no pattern.
keep_only() {
  local folder=$1 pattern kept=()
  for pattern in "${@:2}"; do kept+=(! -name "$pattern"); done
  find "$folder" -mindepth 1 -maxdepth 1 -type d "${kept[@]}" -exec rm -r {} +
}

# AWS: Route 53, ARC, Aurora with its lag metric, and the services that issue credentials.
keep_only botocore/data route53 route53-recovery-cluster globalaccelerator rds cloudwatch sts 'sso*' signin
find botocore/data -name 'examples-*.json' -delete
rm -r boto3/data boto3/examples

# Cloudflare: DNS records, zones and load balancers, with their types. The SDK always imports its analytics.
keep_only cloudflare/resources dns zones load_balancers 'analytics_*'
keep_only cloudflare/types dns zones load_balancers rules shared shared_params 'analytics_*'

# failover has its own Kubernetes client. It uses this package only for the models and for OIDC.
rm -r kubernetes/aio

# Tests, type stubs, and the files for building extensions.
rm -r numpy/f2py numpy/_core/lib numpy/random/{_examples,lib}
find numpy -type d -name tests -prune -exec rm -r {} +
find . -type f ! -path './failover/*' ! -path './*.dist-info/*' \
  \( -name '*.pyi' -o -name py.typed -o -name '*.pyx' -o -name '*.px[di]' -o -name '*.[ch]' -o -name '*.cc' -o -name '*.proto' \) -delete
find . -type d -empty -delete
