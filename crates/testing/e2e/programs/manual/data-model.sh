# shellcheck shell=bash
# The page writes its settings there.
export WORK=$PWD
quorate >member.log 2>&1 &
eventually quoratectl endpoint health
