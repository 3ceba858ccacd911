# shellcheck shell=bash
# Installs and removes the timer of --notify. The address is a secret, so it is only in a file that root alone can read.

notifier=zookeeper-kafka-notify

send_test_message() { "$planner" test-message < "$given/notify.json"; }

# The timer runs a copy of the planner, because an older package has no notifier.
install_notifier() {
  cd $state || exit
  install -m 700 "$planner" "$given/notifier"
  put_file "$given/notifier" notifier

  replace_file $units/$notifier.service <<TEXT
# Written by deploy.sh --notify.
[Unit]
Description=Post the findings of kafka-doctor.sh
ConditionPathExists=/opt/kafka/libs/kafka-tools
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=$state/notifier notify
RuntimeDirectory=$notifier
RuntimeDirectoryMode=0700
RuntimeDirectoryPreserve=yes
TimeoutStartSec=300
SyslogLevel=warning
LogLevelMax=notice
TEXT
  replace_file $units/$notifier.timer <<TEXT
# Written by deploy.sh --notify.
[Timer]
OnActiveSec=60
OnUnitInactiveSec=60
AccuracySec=5

[Install]
WantedBy=timers.target
TEXT
  systemctl daemon-reload
  systemctl enable --quiet --now $notifier.timer

  # This file is last, because the next plan takes it for a complete installation.
  chmod 600 "$given/notify.json"
  put_file "$given/notify.json" notify.json
}

remove_notifier() {
  [ ! -e $units/$notifier.timer ] || systemctl disable --quiet --now $notifier.timer $notifier.service
  rm -rf $units/$notifier.{timer,service} /run/$notifier $state/{notifier,notify.posted,notify.json}
  systemctl daemon-reload
}
