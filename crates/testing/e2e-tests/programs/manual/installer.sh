# shellcheck shell=bash
# The installer with settings and files that the operator has added.
for n in 1 2 3; do boot $n; done
quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3 --client shop --dir "$SETUP"
as root
for folder in "$SETUP"/members/*; do
    echo 'target-voters: 3' >>"$folder/quorate.yaml"
    echo old | tee "$folder/backup.key" >"$folder/extra"
done

# The first members wait for the last one. After a restart, they no longer create the cluster, and the installer says what to do.
install node1 1 >printed
printed 'waits for all other members'
ssh root@10.0.0.1 systemctl restart quorate
install node2 2
install node1 1 >printed
printed 'will not create one'
eval "$(grep '^  mkdir' printed)"
for n in 1 2 3; do install "node$n" $n; done
await quoratectl endpoint health

# The setup's list never replaces one of the operator's.
LIST=10.0.0.2/etc/quorate/revocations.crl
sed -n '/^-----BEGIN/,$p' "$SETUP/members/node2/revocations.crl" | tee own.crl >$LIST
install node2 2 >printed
printed 'is your own list, and was kept'
cmp own.crl $LIST

# A revocation reaches a machine that has the operator's own certificate and a newer key for the backup, and keeps both.
ETC=10.0.0.1/etc/quorate
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=company -keyout own.key -out own.pem
for kind in pem key; do cat own.$kind >$ETC/server.$kind; done
echo rotated >$ETC/backup.key
echo edited >$ETC/extra
quorateutl setup renew shop --revoke --dir "$SETUP"
quorateutl setup renew node1 --dir "$SETUP"
install node1 1 >printed
printed 'server.pem is from another CA'
printed 'backup.key differs'
for kind in pem key; do cmp own.$kind $ETC/server.$kind; done
for file in peer.pem peer.key revocations.crl extra; do cmp "$SETUP/members/node1/$file" $ETC/$file; done
[ "$(cat $ETC/backup.key)" = rotated ]
[ "$(cat $ETC/extra.previous)" = edited ]

refused 'is your own list' install node2 2
cmp own.crl $LIST

# The way back to the setup's files.
cat "$SETUP/members/node2/revocations.crl" >$LIST
install node2 2
rm $ETC/{server.pem,server.key,backup.key}
install node1 1
for file in server.pem server.key backup.key; do cmp "$SETUP/members/node1/$file" $ETC/$file; done

check_clients() { await quoratectl endpoint health; }
