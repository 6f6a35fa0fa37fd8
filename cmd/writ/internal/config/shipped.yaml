# The configuration of writ, not filled in yet. Either of these does it:
#
#   sudo writ setup              asks for what it needs, and makes users and rights on the host
#   sudo writ init /etc/writ     writes it with comments, for you to go on by hand
#
# The ledger then lies in /var/lib/writ, and passwords in /etc/writ/credentials.
