apiVersion: v2
name: strata
description: The Strata operator, for the KVClusters of one or several namespaces. Install the chart strata-crds first.
type: application
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.30.0-0"
