// Clears Nitro's cache.

export default defineEventHandler(async () => {
  await useStorage().clear('cache:nitro')
  return 'cleared'
})
