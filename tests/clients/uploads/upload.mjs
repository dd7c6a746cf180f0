// Uploads a video as the documentation of undici or axios tells: LIBRARY URL TOKEN TITLE FILE. The libraries are in
// the working directory.
import { createReadStream, openAsBlob } from 'node:fs'
import { createRequire } from 'node:module'

const [library, url, token, title, path] = process.argv.slice(2)
const require = createRequire(`${process.cwd()}/`)

async function withUndici() {
  const { fetch, FormData } = require('undici')
  const form = new FormData()
  form.set('token', token)
  form.set('title', title)
  form.set('data', await openAsBlob(path), 'clip.mp4')
  const response = await fetch(url, { method: 'POST', body: form })
  return response.text()
}

async function withAxios() {
  const axios = require('axios')
  const FormData = require('form-data')
  const form = new FormData()
  form.append('token', token)
  form.append('title', title)
  form.append('data', createReadStream(path))
  const response = await axios.post(url, form)
  return JSON.stringify(response.data)
}

console.log(await { undici: withUndici, axios: withAxios }[library]())
