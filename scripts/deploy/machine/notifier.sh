# shellcheck shell=bash
# Installs and removes the timer of --notify. The address is a secret, so it is only in a file that root alone can read.

notifier=zookeeper-kafka-notify

print_notifier_unit() {
  cat <<TEXT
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
}

# Posts from a copy of the unit with the user's additions, because a login may have a proxy that the unit does not have.
send_test_message() {
  local status=0 unit=/run/systemd/system/$notifier-test.service
  install -m 700 "$planner" $state/notifier.test
  {
    print_notifier_unit
    awk 1 $units/$notifier.service.d/*.conf 2> /dev/null || true
    printf '%s\n' '[Unit]' ConditionPathExists= '[Service]' ExecStart= "ExecStart=$state/notifier.test test-message" \
      "StandardInput=file:$given/notify.json" StandardOutput=null "StandardError=file:$given/errors"
  } > $unit
  systemctl daemon-reload
  systemctl start $notifier-test.service 2> /dev/null || status=$?

  systemctl reset-failed $notifier-test.service 2> /dev/null || true
  rm $unit $state/notifier.test
  cat "$given/errors" >&2
  return $status
}

# The timer runs a copy of the planner, because an older package has no notifier.
install_notifier() {
  cd $state || exit
  install -m 700 "$planner" "$given/notifier"
  put_file "$given/notifier" notifier
  rm -f /run/$notifier.failed

  print_notifier_unit | replace_file $units/$notifier.service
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
  rm -rf $units/$notifier.{timer,service} /run/$notifier{,.failed} $state/{notifier,notify.posted,notify.json}
  systemctl daemon-reload
}

has_notifier() { [ -e $state/notify.json ]; }
