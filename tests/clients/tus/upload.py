"""Uploads a file with tuspy, and prints the upload's URL. Arguments: endpoint, token, file, chunk size."""
import sys

from tusclient.client import TusClient

endpoint, token, path, chunk = sys.argv[1:]
client = TusClient(endpoint, headers={"Authorization": f"Bearer {token}"})
uploader = client.uploader(path, chunk_size=int(chunk), retries=20, retry_delay=1)
uploader.upload()
print(uploader.url)
