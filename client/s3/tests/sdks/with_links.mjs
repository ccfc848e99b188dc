// Makes presigned links and a form with the JavaScript SDK, and follows them: node with_links.mjs ENDPOINT BUCKET
import assert from "node:assert/strict";
import * as s3 from "@aws-sdk/client-s3";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const [endpoint, Bucket] = process.argv.slice(2);
const client = new s3.S3Client({ endpoint });

async function follow(method, command, input, body, status = 200) {
  const link = await getSignedUrl(client, new s3[`${command}Command`]({ Bucket, ...input }));
  const answer = await fetch(link, { method, body: body && Buffer.from(body) });
  const text = await answer.text();
  assert.equal(answer.status, status, `${link}: ${text}`);
  return text;
}

const wishes = { Metadata: { colour: "dark red" }, Tagging: "k=v", StorageClass: "STANDARD_IA", ACL: "private" };
const CopySource = `${Bucket}/${encodeURIComponent("a ü+")}`;
await follow("PUT", "PutObject", { Key: "a ü+", ...wishes }, "data");
await follow("PUT", "PutObject", { Key: "sha", ChecksumAlgorithm: "SHA256", ...wishes }, "data");
await follow("PUT", "PutObject", { Key: "wrong", ChecksumCRC32: "AAAAAQ==" }, "data", 400);
await follow("PUT", "CopyObject", { Key: "copy", CopySource, StorageClass: "STANDARD_IA" });
await follow("PUT", "CopyObject", { Key: "wrong", CopySource, CopySourceIfMatch: "other" }, undefined, 412);

const upload = { Key: "parts" };
upload.UploadId = (await follow("POST", "CreateMultipartUpload", { ...upload, ...wishes })).match(/<UploadId>(.*?)</)[1];
await follow("PUT", "UploadPart", { ...upload, PartNumber: 1 }, "replaced");
await follow("PUT", "UploadPartCopy", { ...upload, PartNumber: 1, CopySource });
const { Parts } = await client.send(new s3.ListPartsCommand({ Bucket, ...upload }));
await client.send(new s3.CompleteMultipartUploadCommand({ Bucket, ...upload, MultipartUpload: { Parts } }));

for (const Key of ["a ü+", "sha", "copy", "parts"]) {
  assert.equal(await follow("GET", "GetObject", { Key }), "data");
  const got = await client.send(new s3.GetObjectCommand({ Bucket, Key }));
  assert.deepEqual([got.Metadata, got.TagCount, got.StorageClass], [wishes.Metadata, 1, wishes.StorageClass]);
  assert.equal(await got.Body.transformToString(), "data");
}

const { url, fields } = await createPresignedPost(client, { Bucket, Key: "${filename}" });
const form = new FormData();
for (const [name, value] of Object.entries(fields)) form.append(name, value);
form.append("file", new Blob(["data"]), "form");
form.append("button", "Upload");
assert.equal((await fetch(url, { method: "POST", body: form })).status, 204);
