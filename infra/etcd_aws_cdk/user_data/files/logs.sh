#!/bin/bash
# Has the CloudWatch agent send etcd's log to CloudWatch Logs, and installs it if it is missing.
# After a failure, systemd runs this script again each minute.
set -euo pipefail
boot_log=$1 # the other arguments select the units for journalctl
home=/opt/aws/amazon-cloudwatch-agent
agent=$home/bin/amazon-cloudwatch-agent-ctl
settings=/etc/etcd-aws-cluster/etcd-logs.json
package=amazon-cloudwatch-agent.deb
key=amazon-cloudwatch-agent.gpg

# https://docs.aws.amazon.com/AmazonCloudWatch/latest/monitoring/verify-CloudWatch-Agent-Package-Signature.html
is_signed() {
  gpg --batch --import "$key" &&
    gpg --batch --status-fd 1 --verify "$package.sig" "$package" |
    grep '^\[GNUPG:\] VALIDSIG 937616F3450B7D806CBD9725D58167303B789C72'
}

download() {
  local bucket=https://amazoncloudwatch-agent.s3.amazonaws.com url
  url=$bucket/ubuntu/$(dpkg --print-architecture)/latest/$package
  # The large file comes last, so that it is not downloaded while a small one is missing.
  curl --fail --fail-early --silent --show-error --proto =https --remote-name-all \
    "$bucket/assets/$key" "$url.sig" "$url"
}

# Ubuntu has no package, but AWS does. It has about 70 MB, which a NAT gateway charges for, so it is kept between attempts.
install_on_ubuntu() {
  local failures
  hash gpg # fails if gpg is missing
  export GNUPGHOME=/var/cache/etcd-logs
  install -d -m 0700 "$GNUPGHOME"
  cd "$GNUPGHOME"
  if ! [ -e "$package" ]; then
    download
  elif ! is_signed; then
    # The file may be damaged. But if AWS has a new key, no download helps. So download it again only after failure
    # number 1, 2, 4, 8 and so on.
    echo >>failures
    failures=$(wc --lines <failures)
    ((failures & (failures - 1))) || download
  fi
  is_signed
  dpkg --install "$package"
  cd /
  rm -rf "$GNUPGHOME"
}

if ! [ -x "$agent" ]; then
  # dnf keeps its download until an installation succeeds: https://dnf.readthedocs.io/en/latest/conf_ref.html
  if command -v dnf >/dev/null; then dnf install --assumeyes amazon-cloudwatch-agent; else install_on_ubuntu; fi
fi
# If the image has configured the agent, it keeps its user. The agent refuses configurations that name different users.
if grep -qrs --exclude='*etcd-logs*' . "$home"/etc/amazon-cloudwatch-agent.{d,json}; then
  sed -i 's/"run_as_user": "cwagent"//' "$settings"
fi
usermod --append --groups systemd-journal cwagent
"$agent" -a append-config -m ec2 -c "file:$settings" -s

# At its first start the agent skips what is in the journal already, but it reads a file from the beginning. The copy
# continues for a minute, because the agent needs some seconds to start. After a reboot, it resumes where it stopped.
if ! [ -e "$boot_log" ]; then
  install -m 0640 -g systemd-journal /dev/null "$boot_log"
  # The agent would split a very long line, and its filter would recognize a secret only in the first part.
  timeout 60 journalctl --boot --follow --no-tail --output=short-iso "${@:2}" |
    stdbuf -oL cut -b -49152 >"$boot_log" || [ $? = 124 ]
fi
