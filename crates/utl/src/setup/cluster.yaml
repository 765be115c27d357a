# The description of a Quorate cluster. After a change, run `quorateutl setup apply`.

# Any user other than root needs sudo without a password. Without this line, your SSH configuration decides.
ssh-user: root

# A member can also have settings of its own, or be a read replica:
#   b1: {address: 10.1.0.1, replica: true, settings: {leader-priority: 0}}
members:
MEMBERS
# Each application gets a certificate and a user. It may read what it may write:
#   billing: {write: [billing/], read: [shop/]}
applications:
APPLICATIONS
# The settings of all members. /usr/share/doc/quorate/node.yaml explains each of them.
settings:
SETTINGS
