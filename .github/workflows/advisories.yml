# Checks the dependencies every day, because advisories also appear while nothing is pushed.
# In a public repository, GitHub disables the schedule after 60 days without activity.
name: Advisories
on:
  schedule:
    - cron: "23 5 * * *"
  workflow_dispatch:

permissions: {}

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@8e8c483db84b4bee98b60c0593521ed34d9990e8 # v6.0.1
        with:
          persist-credentials: false
      - run: scripts/checks/advisories
