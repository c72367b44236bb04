# shellcheck shell=sh
# The global variables. ClientScript.swift sets $nodes (URLs separated by spaces) and $replace ("yes" or empty).
# shellcheck disable=SC2034 # The files that source this one use them.
case ${1-} in --json) json=yes && shift ;; *) json='' ;; esac
# $changed is for the changes that result.sh cannot see in the script's files.
changed=false root=${1%/} status=0 said='' incomplete='' replace=${replace?} nodes=${nodes?} nl='
'
# Clients sort file names by their bytes.
export LC_ALL=C
# Clients that run without root read these files too.
umask 022
