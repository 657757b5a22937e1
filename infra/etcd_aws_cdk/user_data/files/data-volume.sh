#!/bin/bash
# Finds the disk for etcd's data: the one with our label, or else an empty one, on which it makes a file system.
# It never writes to a disk with data. var-lib-etcd.mount mounts the disk by the link that this script leaves.
# It looks until there is one: after a failure systemd would not start etcd any more, whatever is attached later.
set -euo pipefail
kind=$1       # ebs or instance-store
gib=$2        # size of the volume in the launch template; 0: any size
tries=${3:-0} # 0: any number
label=etcd-data
link=/run/etcd-aws-cluster/data-volume
# If etcd was installed at an earlier boot, its disk may only appear later than an empty one.
patience=0
[ ! -e "${0%/*}/etcd.installed" ] || patience=10
report=''

say() {
  report+="data-volume: $*"$'\n'
}

# Disks are NVMe devices, whose model says which kind they are:
# https://docs.aws.amazon.com/ebs/latest/userguide/identify-nvme-ebs-device.html
case "$kind" in
  ebs) wanted='Amazon Elastic Block Store' ;;
  instance-store) wanted='Amazon EC2 NVMe Instance Storage' ;;
  *)
    echo "data-volume: got '$kind', expected ebs or instance-store" >&2
    exit 64
    ;;
esac

# A new disk reads as zeros, as random bytes, or as both:
# https://docs.aws.amazon.com/ebs/latest/userguide/ebs-volumes.html, "Data security"
# This checks each sector of the first MiB that is not zero. 512 random bytes have about 221 different values, and fewer
# than 180 less than once in 10^17. Text and a file system's tables have far fewer. Random sectors also never repeat.
# Compressed or encrypted data looks random, except for its signature: here gzip, bzip2, xz, zstd, zip and openssl enc.
looks_new() { # disk
  od -An -v -tx1 -w512 -N1048576 "$1" 2>/dev/null | awk '/[1-9a-f]/ {
    if (NR == 1 && /^ *(1f 8b 08|42 5a 68|fd 37 7a 58|28 b5 2f fd|50 4b 03 04|53 61 6c 74)/) exit 1
    split("", seen)
    values = 0
    for (i = 1; i <= NF; i++) if (!seen[$i]++) values++
    if (values < 180 || sectors[$0]++) exit 1
  }'
}

# ext4 has a copy of its superblock at 128 MiB, which outlasts damage to all of the first MiB. blkid expects a
# superblock 1 KiB after the offset.
has_backup_superblock() { # disk
  [ "$(blkid --probe --offset 131071K --output value --match-tag LABEL "$1")" = "$label" ]
}

find_disks() { # sets ours and empty
  local block name disk model sectors code found
  ours=() empty=()
  for block in /sys/block/nvme*; do
    [ -r "$block/device/model" ] || continue
    read -r model <"$block/device/model" || continue
    [ "$model" = "$wanted" ] || continue
    name=${block##*/} disk=/dev/${block##*/}
    # A disk that has partitions, as the root volume has, or that another layer uses, is not for etcd.
    if compgen -G "$block/$name*/partition" >/dev/null || compgen -G "$block/holders/*" >/dev/null; then
      continue
    fi
    code=0
    found=$(blkid --probe --output export "$disk") || code=$?
    if [ "$code" = 0 ] && grep --quiet --line-regexp "LABEL=$label" <<<"$found"; then
      ours+=("$disk")
      continue
    fi
    read -r sectors <"$block/size" || continue
    if [ "$gib" != 0 ] && [ "$sectors" != $((gib * 1024 * 1024 * 2)) ]; then
      say "$disk has another size: not used"
    elif ! head --bytes=1048576 "$disk" &>/dev/null; then
      say "$disk cannot be read: not used"
    # 2 means that blkid found nothing. But it does not know all data, such as a database on a raw disk.
    elif [ "$code" = 2 ] && looks_new "$disk" && ! has_backup_superblock "$disk"; then
      empty+=("$disk")
    else
      say "$disk is not empty: not used"
    fi
  done
}

choose() { # sets disk, or says why there is none
  find_disks
  disk=${ours[0]:-${empty[0]:-}} # of several empty local disks, etcd uses the first
  if ((${#ours[@]} > 1)); then
    say "several disks have the label $label: ${ours[*]}; detach the wrong ones"
  elif [ -z "$disk" ]; then
    say "found neither etcd's disk nor an empty one ($wanted)"
  elif ((${#ours[@]} == 0 && patience-- > 0)); then
    say "found no disk with the label $label yet"
  elif ((${#ours[@]} == 0 && ${#empty[@]} > 1)) && [ "$kind" = ebs ]; then
    say "several empty disks: ${empty[*]}; detach those that are not for etcd"
  else
    return 0
  fi
  return 1
}

told=''
until choose; do
  [ "$report" = "$told" ] || printf %s "$report" >&2
  told=$report report=''
  ((--tries)) || exit 1
  sleep 2
done
if ((${#ours[@]} == 0)); then
  echo "data-volume: making a file system on $disk" >&2
  mkfs.ext4 -q -m 0 -L "$label" "$disk" # no blocks for root alone, which etcd could not use
elif ! grep --quiet "^$disk " /proc/mounts; then
  # Replays the journal and repairs what is safe to repair, but not while the disk is mounted. 1 means repaired.
  e2fsck -p "$disk" || [ $? = 1 ]
fi
mkdir -p "${link%/*}"
ln -sfn "$disk" "$link"
echo "data-volume: using $disk" >&2
