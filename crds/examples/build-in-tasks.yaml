# A build on many machines. Apply one step at a time, and wait for each:
#
#   for step in plan sort build finish; do
#     kubectl apply --filename build-in-tasks.yaml --selector step=$step
#     kubectl wait job/load-$step --for "jsonpath={.status.conditions[0].status}=True" --timeout 24h
#     kubectl wait job/load-$step --for condition=Complete --timeout 1m || break
#   done
#
# The completions of load-sort are the --tasks of the plan, and those of load-build are its --shards.
apiVersion: batch/v1
kind: Job
metadata:
  name: load-plan
  labels: {step: plan}
spec:
  backoffLimit: 4
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: plan
          image: strata:0.1.0
          command: [strata-load, plan]
          args:
            - --endpoint=https://s3.example.com
            - --bucket=strata
            - --path=loads/orders-2026-03-01
            - --access-key-id-file=/credentials/accessKeyID
            - --secret-access-key-file=/credentials/secretAccessKey
            - --tasks=32
            - --shards=16
            - s3://exports/orders
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          volumeMounts:
            - {name: credentials, mountPath: /credentials, readOnly: true}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - name: credentials
          secret: {secretName: s3-credentials}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: load-sort
  labels: {step: sort}
spec:
  completionMode: Indexed
  completions: 32
  parallelism: 8
  backoffLimitPerIndex: 4
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: sort
          image: strata:0.1.0
          command: [strata-load, sort]
          args:
            - --endpoint=https://s3.example.com
            - --bucket=strata
            - --path=loads/orders-2026-03-01
            - --access-key-id-file=/credentials/accessKeyID
            - --secret-access-key-file=/credentials/secretAccessKey
            - --work-dir=/work
            - --task=$(JOB_COMPLETION_INDEX)
          resources:
            requests: {cpu: "1", memory: 1Gi}
          volumeMounts:
            - {name: credentials, mountPath: /credentials, readOnly: true}
            - {name: work, mountPath: /work}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - name: credentials
          secret: {secretName: s3-credentials}
        - name: work
          emptyDir: {}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: load-build
  labels: {step: build}
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 8
  backoffLimitPerIndex: 4
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: build
          image: strata:0.1.0
          command: [strata-load, build]
          args:
            - --endpoint=https://s3.example.com
            - --bucket=strata
            - --path=loads/orders-2026-03-01
            - --access-key-id-file=/credentials/accessKeyID
            - --secret-access-key-file=/credentials/secretAccessKey
            - --work-dir=/work
            - --task=$(JOB_COMPLETION_INDEX)
          resources:
            requests: {cpu: "1", memory: 1Gi}
          volumeMounts:
            - {name: credentials, mountPath: /credentials, readOnly: true}
            - {name: work, mountPath: /work}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - name: credentials
          secret: {secretName: s3-credentials}
        - name: work
          emptyDir: {}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: load-finish
  labels: {step: finish}
spec:
  backoffLimit: 4
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: finish
          image: strata:0.1.0
          command: [strata-load, finish]
          args:
            - --endpoint=https://s3.example.com
            - --bucket=strata
            - --path=loads/orders-2026-03-01
            - --access-key-id-file=/credentials/accessKeyID
            - --secret-access-key-file=/credentials/secretAccessKey
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          volumeMounts:
            - {name: credentials, mountPath: /credentials, readOnly: true}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - name: credentials
          secret: {secretName: s3-credentials}
