# Downloads packages of Debian 12 and 13 from this machine's mirror. Sourced by .ci/fetch-nats and
# .ci/fetch-wine. APT gets its own sources, indexes and cache in the working directory, so the system never
# sees the packages of another release.

private_apt() {
  apt-get -qq -o Acquire::Retries=3 -o Acquire::Languages=none -o Dir::Cache="$PWD" \
    -o Dir::State::Lists="$PWD/lists" -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- "$@"
}

# Creates a folder, makes it the working directory, and fetches the indexes into it.
enter_private_apt() {
  local codename mirror release
  mkdir -p "$1/lists/partial"
  cd "$1"
  codename=$(. /etc/os-release && echo "$VERSION_CODENAME")
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $codename" | sed -n 1p)
  for release in bookworm trixie; do
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main"
  done >sources.list
  private_apt update
}
