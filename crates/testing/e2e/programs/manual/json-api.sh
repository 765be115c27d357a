# shellcheck shell=bash
export ETCDCTL_ENDPOINTS=http://127.0.0.1:12379 no_proxy=127.0.0.1
quorate --listen-client-urls $ETCDCTL_ENDPOINTS --advertise-client-urls $ETCDCTL_ENDPOINTS --bcrypt-cost 4 >member.log 2>&1 &
eventually quoratectl endpoint health
quoratectl user add root:secret
