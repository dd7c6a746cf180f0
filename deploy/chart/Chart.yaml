apiVersion: v2
name: yin
description: A backend for short videos, as a replicated cluster
type: application
# Raise it with each change of the chart.
version: 0.3.0
# The default tag of the image.
appVersion: "0.14.0"
kubeVersion: ">=1.27.0-0"
