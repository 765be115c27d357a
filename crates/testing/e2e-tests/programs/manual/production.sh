# shellcheck shell=bash
# production.md. machines.sh has installed its file.
take 'name: node1'
run 'sudo -u quorate quorate check' node1 node2 node3
run 'systemctl enable' node1 node2 node3
poll 'quoratectl endpoint health'
take 'quoratectl user add root'
COMMAND+=' --interactive=false <<<secret'
on node1
run 'quoratectl auth enable'
log_in
put greeting hello
ETCDCTL_USER='' fails quoratectl get greeting 2>/dev/null
edit '/^initial-cluster-state:/s/new/existing/' node1 node2 node3
start_clients
await is_uploaded
poll 'quorateutl backup verify'
