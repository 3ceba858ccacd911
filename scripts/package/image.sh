# shellcheck shell=bash
# Sourced by package.sh, never run: the container images of both services. Each is an OCI layout in a tar file, with the
# manifest.json that Docker before version 25 reads. Neither root nor a container engine is needed.
# This file defines the files of each image, and the Dockerfile defines its configuration.
# shellcheck disable=SC2154 # package.sh sets machine, version, binaries, work, out and tools

# The programs need libc6, libgcc-s1 and, for Kerberos, libgssapi-krb5-2. The scripts need a shell and the locale of libc-bin.
# Health checks of users call nc, curl and pgrep, commands call openssl, and `kubectl cp` calls tar.
image_packages=(
  base-files bash busybox coreutils curl dash grep gzip hostname libc-bin libc6 libgcc-s1 libgssapi-krb5-2 libproc2-0
  netcat-openbsd openssl sed tar
)
# Further commands that compose files and charts call.
busybox_commands=(awk find ifconfig ip less netstat nslookup pidof rev route telnet vi wget which xargs)

# Refuses programs for another processor: an image with them would fail only at its start.
check_programs() {
  local program expected
  case $machine in
    amd64) expected=62 ;;
    arm64) expected=183 ;;
    armhf) expected=40 ;;
  esac
  for program in zk-server broker kafka-tools; do
    # e_machine of the ELF header
    [ "$(od -An -tu2 -j18 -N2 "$binaries/$program" 2> /dev/null | tr -d ' ')" != "$expected" ] || continue
    echo "$binaries/$program is missing, or is not a program for $machine." >&2
    exit 1
  done
}

# Unpacks Debian's packages into the tar file $1.
fetch_debian_layer() {
  local apt=$work/apt tree=$work/debian package command
  if is_ubuntu && [ "$machine" != "$(dpkg --print-architecture)" ]; then
    echo "Ubuntu's archive for this machine has no packages for $machine. Build the images with Docker instead:" >&2
    for package in zk-server broker; do
      echo "docker build --platform linux/${machine/armhf/arm/v7} --target $package --tag localhost/$package ." >&2
    done
    exit 1
  fi

  echo "Fetching Debian's packages for $machine (35 MB) ..." >&2
  init_apt "$apt" "$machine"
  download_packages "$apt" "${image_packages[@]}"
  # These come without their dependencies: debconf, and Perl for the scripts of init systems.
  run_apt "$apt" apt-get download ca-certificates tzdata procps >&2

  make_root "$tree"
  mkdir -p "$tree/var/lib/dpkg/status.d"
  for package in "$apt"/cache/archives/*.deb; do
    unpack_package "$package" "$tree" --no-same-owner
    # Scanners for vulnerabilities read the versions there.
    dpkg-deb --field "$package" > "$tree/var/lib/dpkg/status.d/$(basename "${package%_*_*}")"
  done
  rm -rf "$tree"/usr/share/{man,info,locale,lintian,zoneinfo/right} "$tree"/usr/lib/*/gconv
  find "$tree/usr/share/doc" ! -type d ! -type l ! -name copyright -delete
  # The packages' installation scripts would create these files. A certificate's last line may have no end.
  (export LC_ALL=C && awk 1 "$tree"/usr/share/ca-certificates/mozilla/*.crt) > "$tree/etc/ssl/certs/ca-certificates.crt"
  ln -s nc.openbsd "$tree/usr/bin/nc"
  printf '%s\n' 'passwd: files' 'group: files' 'hosts: files dns' > "$tree/etc/nsswitch.conf"
  for command in "${busybox_commands[@]}"; do ln -s busybox "$tree/usr/bin/$command"; done
  pack_layer "$tree" 0 . > "$1.new"
  mv "$1.new" "$1"
}

# Prints a tar file whose bytes depend only on the files.
pack_layer() { # tree owner path...
  tar -C "$1" --sort=name --numeric-owner --owner="$2" --group=0 --mtime="@$image_time" -c "${@:3}"
}

# Moves a file into the layout, and prints its descriptor without the braces.
add_blob() { # layout file media-type
  local digest size
  digest=$(sha256sum < "$2" | cut -d' ' -f1)
  size=$(stat -c %s "$2")
  mv "$2" "$1/blobs/sha256/$digest"
  printf '"mediaType":"application/vnd.oci.image.%s","size":%s,"digest":"sha256:%s"' "$3" "$size" "$digest"
}

read_dockerfile() { # stage json|user|volumes
  python3 scripts/package/image_config.py --image-version "$version" Dockerfile "$@"
}

# Creates links in the tree $1 to the path $2.
link_to() { # tree target link...
  local link
  for link in "${@:3}"; do
    mkdir -p "$(dirname "$1/$link")"
    ln -s "$2" "$1/$link"
  done
}

zookeeper_files() { # tree
  local script
  writable=(
    var/lib/zookeeper zookeeper/{data,txns} opt/zookeeper{,-3.4.13}/data conf logs etc/zookeeper/secrets
    opt/bitnami/zookeeper/conf zookeeper etc/kafka var/lib/kafka
  )
  link_to "$1" /opt/container/start etc/confluent/docker/run
  # Confluent's image of ZooKeeper has Kafka's scripts.
  install -m 644 scripts/kafka-env.sh "$1/opt/zookeeper/bin/"
  for script in zookeeper-shell zookeeper-server-start; do
    install -m 755 "scripts/$script.sh" "$1/opt/zookeeper/bin/"
    ln -s "$script.sh" "$1/opt/zookeeper/bin/$script"
  done
  install -D -m 755 scripts/package/image/zookeeper-alive "$1/opt/bitnami/scripts/zookeeper/healthcheck.sh"
  link_to "$1" /opt/container/start usr/bin/start-zk.sh
  link_to "$1" /opt/zookeeper/bin zookeeper/bin opt/zookeeper-3.4.13/bin
}

kafka_files() { # tree
  local client
  writable=(var/lib/kafka kafka{,/data,/logs} etc/kafka{,/secrets} mnt/shared/config opt/bitnami/kafka/config usr/logs)
  # Testcontainers' modules run ZooKeeper next to the broker.
  writable+=(var/lib/zookeeper)
  # A node's controller is a ZooKeeper server, and the doctor's advice names these scripts.
  install -m 755 scripts/zk{Backup,Cli,Env}.sh "$1/opt/kafka/bin/"
  install -D -m 775 -t "$1/etc/confluent/docker" scripts/package/image/confluent/*
  # The entry point compares the sample in a volume with its own.
  install -m 644 conf/server.properties "$1/opt/container/"
  install -D -m 644 -t "$1/etc/kafka" conf/{server,zookeeper,producer,consumer}.properties
  install -D -m 644 -t "$1/etc/kafka/kraft" conf/kraft/*.properties
  # A volume at /kafka would keep a sample of server.properties, which a later image would take for the user's file.
  install -D -m 644 -t "$1/kafka/config" conf/{zookeeper,producer,consumer}.properties
  for client in producer consumer; do
    link_to "$1" "/opt/kafka/config/$client.properties" "opt/bitnami/kafka/config/$client.properties"
  done
  install -D -m 644 -t "$1/opt/bitnami/scripts" scripts/package/image/libkafka.sh
  link_to "$1" libkafka.sh opt/bitnami/scripts/libos.sh
  link_to "$1" /opt/container/start etc/kafka/docker/run usr/bin/start-kafka.sh
  link_to "$1" /opt/kafka/bin kafka/bin
  link_to "$1" kafka opt/kafka_2.13-2.8.1
}

# Lays out the files of service $1 in the tree $2. Reads image_user and volumes. The folders in writable belong to the
# image's user with all their content, as in the Dockerfiles of the images that these replace.
service_files() {
  local service=$1 tree=$2 script
  mkdir -p "$tree"/{etc,opt/container,usr/bin}
  cp -a "$work/opt/$service" "$tree/opt/"
  # An image has neither man nor a shell that loads completions.
  rm -rf "$tree/opt/$service/share"
  rm -f "$tree/opt/$service/libs/deploy-planner"
  install -m 644 scripts/package/image/wait.sh "$tree/opt/container/"
  install -m 755 scripts/package/image/{cub,dub,sh,wait-for-port} "$tree/usr/bin/"
  install -m 755 "scripts/package/image/$service-start" "$tree/opt/container/start"
  install -m 755 "scripts/package/image/$service-health" "$tree/opt/container/health"
  install -D -m 644 LICENSE "$tree/usr/share/doc/$name/copyright"
  install -m 644 "$work/NOTICE" "$tree/usr/share/doc/$name/"
  printf '%s\n' root:x:0:0::/root:/bin/bash "$service:x:$image_user:$image_user::/opt/$service:/bin/bash" > "$tree/etc/passwd"
  # Compose files name the user of Confluent's and Apache's images.
  echo "appuser:x:$image_user:$image_user::/home/appuser:/bin/bash" >> "$tree/etc/passwd"
  printf '%s\n' root:x:0: "$service:x:$image_user:" "appuser:x:$image_user:" > "$tree/etc/group"
  "${service}_files" "$tree"
  writable+=("${volumes[@]#/}" bitnami "bitnami/$service" "bitnami/$service/data" "opt/$service")
  writable+=(home/appuser etc/confluent var/log/{kafka,confluent})

  # Commands and health checks in users' files call the paths of the other images.
  link_to "$tree" /opt/container/start {entrypoint,docker-entrypoint,run}.sh "opt/bitnami/scripts/$service"/{entrypoint,run}.sh
  link_to "$tree" "/opt/$service/bin" "opt/bitnami/$service/bin"
  for script in "$tree/opt/$service/bin"/*; do
    [ ! -x "$script" ] || link_to "$tree" "${script#"$tree"}" "usr/bin/${script##*/}"
  done
  # Group 0 may write too: a container that is started as another user has that group.
  (cd "$tree" && mkdir -p "${writable[@]}" && chmod -R g+w "${writable[@]}")
}

image() { # program service
  local tree=$work/$2 layout=$work/$1.oci tag=localhost/$1:latest settings image_user folders volumes writable
  local platform layer blob layers='' digests='' files='' config manifest
  settings=$(read_dockerfile "$1" json)
  image_user=$(read_dockerfile "$1" user)
  folders=$(read_dockerfile "$1" volumes)
  read -ra volumes <<< "$folders"

  service_files "$2" "$tree"
  # proto/container/src/claim.rs has the limits of this program.
  if [ -e "$binaries/claim-folders" ]; then
    install -m 4755 "$binaries/claim-folders" "$tree/opt/container/"
  else
    echo "$binaries/claim-folders is missing, so the image of $1 cannot use a folder that belongs to root." >&2
  fi
  mkdir -p "$layout/blobs/sha256"
  cp "$debian_layer" "$work/layer1"
  pack_layer "$tree" 0 --anchored "${writable[@]/#/--exclude=./}" . > "$work/layer2"
  (cd "$tree" && find "${writable[@]}") | LC_ALL=C sort -u > "$work/owned"
  pack_layer "$tree" "$image_user" --no-recursion --files-from=- < "$work/owned" > "$work/layer3"
  # The layers are not compressed, so the digest of each is also its diff ID.
  for layer in "$work"/layer{1,2,3}; do
    blob=$(add_blob "$layout" "$layer" layer.v1.tar)
    layers+=",{$blob}" digests+=",${blob##*\"digest\":}" files+=",\"blobs/sha256/${blob##*sha256:}"
  done
  case $machine in
    armhf) platform='"os":"linux","architecture":"arm","variant":"v7"' ;;
    *) platform="\"os\":\"linux\",\"architecture\":\"$machine\"" ;;
  esac
  cat > "$work/config" <<JSON
{
  $platform,
  "created": "$(date -u -d "@$image_time" +%FT%TZ)",
  "config": $settings,
  "rootfs": {"type": "layers", "diff_ids": [${digests#,}]},
  "history": [{"comment": "Debian"}, {"comment": "$1"}, {"comment": "files of the user"}]
}
JSON
  config=$(add_blob "$layout" "$work/config" config.v1+json)
  echo "{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\"config\":{$config},\"layers\":[${layers#,}]}" \
    > "$work/manifest"
  manifest=$(add_blob "$layout" "$work/manifest" manifest.v1+json)
  cat > "$layout/index.json" <<JSON
{
  "schemaVersion": 2,
  "mediaType": "application/vnd.oci.image.index.v1+json",
  "manifests": [{
    $manifest,
    "platform": {$platform},
    "annotations": {"io.containerd.image.name": "$tag", "org.opencontainers.image.ref.name": "$tag"}
  }]
}
JSON
  echo '{"imageLayoutVersion":"1.0.0"}' > "$layout/oci-layout"
  echo "[{\"Config\":\"blobs/sha256/${config##*sha256:},\"RepoTags\":[\"$tag\"],\"Layers\":[${files#,}]}]" > "$layout/manifest.json"
  pack_layer "$layout" 0 blobs index.json manifest.json oci-layout > "$out/$1_$machine.oci.tar"
  echo "$out/$1_$machine.oci.tar"
}

images() {
  image_time=$(git log -1 --format=%ct 2> /dev/null || date +%s)
  debian_layer=$tools/debian-$machine.tar
  mkdir -p "$tools"
  # Another build may be fetching the same.
  exec 9> "$debian_layer.lock"
  flock 9
  # A layer is kept for a day, so that new images have Debian's security updates.
  [ -n "$(find "$debian_layer" -mtime -1 -newer scripts/package/image.sh -newer scripts/package/apt.sh 2> /dev/null)" ] ||
    fetch_debian_layer "$debian_layer"
  exec 9>&-
  image zk-server zookeeper
  image broker kafka
}
