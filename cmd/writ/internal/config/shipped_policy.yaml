# Who may order what. Nobody may order anything yet. See "writ setup", or "writ init".
version: 1
people: {}
roles: {}
