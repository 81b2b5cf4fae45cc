# Installs the units of drawn.py. The timer is never due, so the job has not run before the test starts it.
useradd --create-home --uid 1700 drawn
useradd --create-home --uid 1701 other
chmod 755 /home/other
cd /etc/systemd/system
cat >drawn.service <<END
[Service]
User=drawn
ExecStart=/opt/drawn/drawn.py serve
[Install]
WantedBy=multi-user.target
END
cat >drawn-job.service <<END
[Service]
Type=oneshot
User=drawn
ExecStart=/opt/drawn/drawn.py job
StandardOutput=truncate:/run/drawn-job.out
END
cat >drawn-job.timer <<END
[Timer]
OnCalendar=2099-01-01
[Install]
WantedBy=timers.target
END
