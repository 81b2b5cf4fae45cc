---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: ADDRESS, selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: CLASS, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  template:
    metadata: {labels: {app: db, drover.dev/live: "true"}}
    spec:
      terminationGracePeriodSeconds: 5
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      containers:
        - name: postgres
          image: IMAGE
          env: [{name: PGDATA, value: /data/pg}, {name: PGHOST, value: /tmp}]
          command:
            - sh
            - -ec
            - | # as the entry point of PostgreSQL's own image does
              [ -e $PGDATA ] || { initdb --no-sync --auth trust; echo host all all all trust >>$PGDATA/pg_hba.conf; }
              perl -e 'chmod 0700, $ENV{PGDATA}'
              exec postgres -h '*' -k $PGHOST -c shared_buffers=32MB
          volumeMounts: [{name: data, mountPath: /data}]
          readinessProbe: {exec: {command: [psql, -c, select 1]}, periodSeconds: 5, timeoutSeconds: 5}
          livenessProbe: {tcpSocket: {port: 5432}, initialDelaySeconds: 30, failureThreshold: 6}
