# shellcheck shell=bash disable=SC2034,SC2154 # the tests read these variables, and lib.sh sets the others
# Programs from conda-forge, and a real S3 server (SeaweedFS) on loopback. Source it after lib.sh, and use it after
# start_test. Give the test the property SKIP_RETURN_CODE 77.

skip() {
  echo "skipped: $*"
  exit 77
}

# conda_package NAME VERSION: installs it once, below the build directory, and sets conda_bin to the folder of its
# programs. Skips the test without `tools/test --full` or without micromamba.
conda_package() {
  [ -n "${TALLYMESH_FULL_TESTS:-}" ] || skip "only tools/test --full installs $1"
  command -v micromamba > /dev/null || skip "micromamba is needed to install $1"
  local prefix
  prefix=$(realpath "${tally%/*}/..")/conda/$1-$2
  conda_bin=$prefix/bin
  mkdir -p "${prefix%/*}"
  (
    flock 9
    [ ! -e "$prefix/installed" ] || exit 0
    rm -rf "$prefix"
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$1=$2" &&
      touch "$prefix/installed"
  ) 9> "${prefix%/*}/lock" || fail "cannot install $1"
}

# s3_create BUCKET: starts a new server with this bucket. Sets s3_endpoint, s3_credentials (a file) and s3_pid.
s3_create() {
  conda_package seaweedfs 4.18
  s3_bucket=$1 s3_program=$conda_bin/weed s3_credentials=$scratch/s3/credentials
  mkdir -p "$scratch/s3/data"
  echo 'test-access:test/secret+key' > "$s3_credentials"
  jq --raw-input 'split(":") | {identities: [{name: "test", credentials: [{accessKey: .[0], secretKey: .[1]}],
    actions: ["Admin", "Read", "Write", "List"]}]}' "$s3_credentials" > "$scratch/s3/identities.json"
  mapfile -t s3_ports < <(python3 -c 'import socket
for each in [socket.create_server(("127.0.0.1", 0)) for _ in range(8)]: print(each.getsockname()[1])')
  s3_endpoint=http://127.0.0.1:${s3_ports[0]}
  export no_proxy=127.0.0.1${no_proxy:+,$no_proxy}
  s3_start
}

# s3_start: again after s3_stop, with the same ports and objects. Returns when it stores and serves objects.
s3_start() {
  "$s3_program" -logtostderr server -dir "$scratch/s3/data" -ip 127.0.0.1 -ip.bind 127.0.0.1 -master.telemetry=false \
    -master.volumeSizeLimitMB 256 -volume.max 100 -volume.preStopSeconds 0 \
    -s3 -s3.config "$scratch/s3/identities.json" -s3.port.iceberg 0 \
    -s3.port "${s3_ports[0]}" -s3.port.grpc "${s3_ports[1]}" -master.port "${s3_ports[2]}" -master.port.grpc "${s3_ports[3]}" \
    -volume.port "${s3_ports[4]}" -volume.port.grpc "${s3_ports[5]}" -filer.port "${s3_ports[6]}" -filer.port.grpc "${s3_ports[7]}" \
    >> "$scratch/s3/log" 2>&1 &
  s3_pid=$!
  background+=("$s3_pid")
  within "$deadline_s" s3_is_ready
}

s3_is_ready() {
  kill -0 "$s3_pid" || fail "the S3 server has ended: $(tail -n 20 "$scratch/s3/log")"
  s3_request PUT "$s3_bucket" > /dev/null || true # it exists after a restart
  # In its first 15 seconds, the server stores only small objects; one of several chunks waits for a volume.
  local content
  content=$(printf '%9000000s' ready)
  s3_request PUT "$s3_bucket/probe" "$content" && [ "$(s3_request GET "$s3_bucket/probe")" = "$content" ] &&
    s3_request DELETE "$s3_bucket/probe"
}

s3_stop() {
  kill -KILL "$s3_pid"
  wait "$s3_pid" 2> /dev/null || true
  mapfile -t background < <(printf '%s\n' "${background[@]}" | grep -vx "$s3_pid")
}

# s3_request METHOD BUCKET[/NAME][?QUERY] [BODY]: curl signs the URL as it is, so encode it, and sort the query.
s3_request() {
  curl --silent --fail --max-time 20 --aws-sigv4 aws:amz:us-east-1:s3 --user "$(< "$s3_credentials")" --request "$1" \
    --header "x-amz-content-sha256: $(printf %s "${3:-}" | sha256sum | cut -c 1-64)" \
    ${3:+--header 'Content-Type: text/plain' --data-binary @-} "$s3_endpoint/$2" < <(printf %s "${3:-}")
}

# s3_names BUCKET: of the first 1,000 objects.
s3_names() { s3_request GET "$1?list-type=2" | tr '<' '\n' | sed -n 's/^Key>//p'; }

# s3_download BUCKET DIRECTORY: replaces the directory by a copy of these objects.
s3_download() {
  local names name
  names=$(s3_names "$1")
  rm -rf -- "$2"
  for name in $names; do
    mkdir -p "$(dirname "$2/$name")"
    s3_request GET "$1/${name//=/%3D}" > "$2/$name" || fail "cannot download $name"
  done
}
